package core_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/keptkey"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/tracetest"
)

// The shared suite of the adapters has the other cases, in its stuck.go.

// acquireForRequest takes key as a middleware does.
func acquireForRequest(t *testing.T, locks *core.Locks, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease := acquire(t, locks, key, opts...)
	keptkey.MarkRequest(lease.Context())
	return lease
}

// wantStuckLines lets d pass, and checks the number of lines about stuck locks.
func wantStuckLines(t *testing.T, log *logtest.Buffer, d time.Duration, want int) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := strings.Count(log.String(), "a lock may be stuck"); got != want {
		t.Errorf("the log has %d lines about stuck locks, want %d:\n%s", got, want, log)
	}
}

func TestStuck_LogsEachLockOnceAndOneAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests = 5
		log, locks := logtest.Capture(t), newLocks(t, core.Local())
		for i := range requests {
			defer release(t, acquireForRequest(t, locks, fmt.Sprint("order:", i)))
		}

		wantStuckLines(t, log, 5*time.Minute+15*time.Second, 1)
		wantStuckLines(t, log, 40*time.Second, 1)
		wantStuckLines(t, log, 30*time.Second, 2)
		wantStuckLines(t, log, time.Hour, requests)

		for i := range requests {
			if key := fmt.Sprintf("key=order:%d held=", i); strings.Count(log.String(), key) != 1 {
				t.Errorf("the log is as follows, want one line with %q:\n%s", key, log)
			}
		}
		if text := log.String(); !strings.Contains(text, "level=WARN") || !strings.Contains(text, "next=") || strings.Contains(text, "request=") {
			t.Errorf("the log is as follows, want warnings with next, and no trace ID without a tracer:\n%s", text)
		}
	})
}

// Only the permits of a semaphore are exempt.
func TestStuck_SharedLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, locks := logtest.Capture(t), newLocks(t, core.Local())
		defer release(t, acquireForRequest(t, locks, "k", core.WithShared()))
		wantStuckLines(t, log, 6*time.Minute, 1)
	})
}

// The idempotency key is taken first, and so is renewed first.
func TestStuck_LogsTheResourceBeforeItsSubmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, locks := logtest.Capture(t), newLocks(t, core.Local())
		submission := acquireForRequest(t, locks, "submission")
		defer release(t, submission)
		keptkey.Mark(submission.Context())
		time.Sleep(time.Second)
		defer release(t, acquireForRequest(t, locks, "order:42"))

		wantStuckLines(t, log, 5*time.Minute+15*time.Second, 1)
		if text := log.String(); !strings.Contains(text, "key=order:42") {
			t.Errorf("the first line is %q, want it to name the order", text)
		}
		wantStuckLines(t, log, 2*time.Minute, 2)
	})
}

// A hand-off keeps the hold, but the mark belongs to the lease.
func TestStuck_AfterHandOff(t *testing.T) {
	for name, want := range map[string]int{"to a request": 1, "to a job": 0} {
		runInBubble(t, name, func(t *testing.T) {
			log, locks := logtest.Capture(t), newLocks(t, core.Local())
			next := handOff(t, locks, acquireForRequest(t, locks, "k"))
			defer release(t, next)
			if name == "to a request" {
				keptkey.MarkRequest(next.Context())
			}
			wantStuckLines(t, log, 10*time.Minute, want)
		})
	}
}

func TestStuck_HandlerHangsInReentrantCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, locks := logtest.Capture(t), newLocks(t, core.Local())
		outer := acquireForRequest(t, locks, "k")
		defer release(t, outer)
		inner, err := locks.Acquire(outer.Context(), "k")
		must(t, err)
		defer release(t, inner)

		wantStuckLines(t, log, 10*time.Minute, 1)
	})
}

// The job's lock is meant to be long, also after a request under it has re-entered the key and has been
// left as its only holder.
func TestStuck_RequestInsideAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, locks := logtest.Capture(t), newLocks(t, core.Local())
		job := acquire(t, locks, "k")
		wantStuckLines(t, log, 10*time.Minute, 0)

		request, err := locks.Acquire(job.Context(), "k")
		must(t, err)
		defer release(t, request)
		keptkey.MarkRequest(request.Context())
		release(t, job)
		wantStuckLines(t, log, time.Minute, 0)
	})
}

func TestStuck_DuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := logtest.Capture(t)
		var isDown atomic.Bool
		locks := newLocks(t, fallback.Wrap(hookedBackend{core.Local(), func(string, driver.Hold) error {
			if isDown.Load() {
				return errRefused
			}
			return nil
		}}))
		lease := acquireForRequest(t, locks, "k")

		isDown.Store(true)
		wantStuckLines(t, log, 6*time.Minute, 1)
		if !lease.Degraded() {
			t.Error("the lease is not degraded, want the fallback to renew it")
		}

		isDown.Store(false)
		wantStuckLines(t, log, time.Minute, 1)
		release(t, lease)
	})
}

// renewalRecorder is a Tracer that passes on the renewals that have failed.
type renewalRecorder struct {
	core.Tracer
	failed chan core.Renewal
}

func (r renewalRecorder) Renewed(e core.Renewal) {
	if e.Err != nil {
		r.failed <- e
	}
}

// The release finds the loss. The renewal is traced after that, when its hold has no lease left.
func TestStuck_LostAndReleasedDuringARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := logtest.Capture(t)
		var isSlow atomic.Bool
		store, renewing, reply := core.Local(), make(chan struct{}), make(chan struct{})
		tracer := renewalRecorder{tracetest.Request, make(chan core.Renewal, 1)}
		locks := newLocks(t, hookedBackend{store, func(call string, _ driver.Hold) error {
			if call == "extend" && isSlow.Load() {
				close(renewing)
				<-reply
			}
			return nil
		}}, core.WithTracer(tracer))
		job := acquire(t, locks, "k")
		time.Sleep(6 * time.Minute)

		isSlow.Store(true)
		<-renewing
		must(t, newLocks(t, store).ForceRelease(t.Context(), "k"))
		wantErr(t, job.Release(t.Context()), core.ErrLost)
		close(reply)

		if renewal := <-tracer.failed; renewal.Stuck || !errors.Is(renewal.Err, core.ErrLost) {
			t.Errorf("the renewal is %+v, want one that failed with ErrLost and is not stuck", renewal)
		}
		wantStuckLines(t, log, time.Minute, 0)
	})
}
