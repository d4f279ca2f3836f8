package echolock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestBody(t *testing.T) { adaptertest.BodyCases.RunHTTP(t, adapter) }

func TestBody_SlowClients(t *testing.T) { adaptertest.RunSlow(t, adapter) }
