package ginlock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestStreaming(t *testing.T) { adaptertest.StreamingCases.RunHTTP(t, adapter) }
