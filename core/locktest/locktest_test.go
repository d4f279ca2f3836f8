package locktest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestLose_EndsEveryLeaseOnKey(t *testing.T) {
	for name, newLocks := range map[string]func(testing.TB, ...core.Option) *core.Locks{"New": locktest.New, "NewDegraded": locktest.NewDegraded} {
		t.Run(name, func(t *testing.T) {
			locks := newLocks(t, core.WithPrefix("shop:"))
			readers := []*core.Lease{acquire(t, locks, "k", core.WithShared()), acquire(t, locks, "k", core.WithShared())}
			other := acquire(t, locks, "other")

			locktest.Lose(t, locks, "k")
			for _, lease := range readers {
				wantError(t, context.Cause(lease.Context()), core.ErrLost)
				wantError(t, lease.Release(t.Context()), core.ErrLost)
			}
			release(t, other, acquire(t, locks, "k"))
		})
	}
}

// failureRecorder records a test's failure instead of reporting it.
type failureRecorder struct {
	testing.TB
	failure string
}

func (r *failureRecorder) Errorf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
}

func TestLose_KeyNotHeld(t *testing.T) {
	recorder := &failureRecorder{TB: t}
	locktest.Lose(recorder, locktest.New(t), "typo")
	if !strings.Contains(recorder.failure, `no lease on "typo"`) {
		t.Errorf("the failure is %q", recorder.failure)
	}
}

func TestNewDegraded_StaysDegraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := locktest.NewDegraded(t)
		lease := acquire(t, locks, "k", core.WithReplicas(1, time.Second))
		for range 2 { // before and after renewals
			if !lease.Degraded() || lease.Fence() != 0 {
				t.Errorf("degraded %v, fence %d", lease.Degraded(), lease.Fence())
			}
			time.Sleep(time.Minute)
		}

		_, err := locks.Acquire(t.Context(), "k")
		wantError(t, err, core.ErrNotAcquired)
		if breakers := locks.Breakers(); len(breakers) != 1 || breakers[0].State != "open" {
			t.Errorf("breakers %v", breakers)
		}
		release(t, lease)
	})
}
