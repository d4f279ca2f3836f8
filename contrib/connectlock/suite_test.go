package connectlock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// These tests run the shared suite on the adapter as adapter_test.go describes it.

func TestLock(t *testing.T) { adaptertest.LockCases.RunRPC(t, suiteAdapters) }

func TestLeaseLost(t *testing.T) { adaptertest.LeaseLostCases.RunRPC(t, suiteAdapters) }

func TestStuck(t *testing.T) { adaptertest.StuckCases.RunRPC(t, suiteAdapters) }

func TestRejection(t *testing.T) { adaptertest.RejectionCases.RunRPC(t, suiteAdapters) }

func TestKeys_Optional(t *testing.T) { forEachContract(t, adaptertest.Contract.RunOptional) }

func TestCooldown(t *testing.T) { adaptertest.CooldownCases.RunRPC(t, suiteAdapters) }

func TestReplay(t *testing.T) { adaptertest.ReplayCases.RunRPC(t, suiteAdapters) }

func TestSuccess_Marks(t *testing.T) { forEachContract(t, adaptertest.Contract.RunMarks) }

func TestFailOpen(t *testing.T) { forEachContract(t, adaptertest.Contract.RunFailOpen) }
