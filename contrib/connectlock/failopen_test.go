package connectlock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestFailOpen(t *testing.T) { forEachContract(t, adaptertest.Contract.RunFailOpen) }
