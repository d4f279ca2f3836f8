package httplock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLeaseLost(t *testing.T) { adaptertest.LeaseLostCases.RunHTTP(t, adapter) }
