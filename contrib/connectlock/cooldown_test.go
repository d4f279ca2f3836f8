package connectlock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestCooldown(t *testing.T) { adaptertest.CooldownCases.RunRPC(t, suiteAdapters) }
