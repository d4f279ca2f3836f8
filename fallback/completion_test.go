package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
)

func TestClose_WaitsUntilCompletionIsStored(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		lease := acquire(t, locks, "order:42")
		openBreaker(t, s, locks, down)
		if err := lease.ReleaseAfter(t.Context(), time.Hour); err != nil {
			t.Error(err)
		}
		time.AfterFunc(10*time.Second, func() { s.set("", none) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := locks.Close(ctx); err != nil {
			t.Error(err)
		}
		if _, err := newEngine(t, s).Acquire(t.Context(), "order:42"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("the work is done, and another process gets %v", err)
		}
	})
}

func TestComplete_DuringOutage(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s)
		before := acquire(t, locks, "before")
		openBreaker(t, s, locks, down)
		during := acquire(t, locks, "during")
		for _, lease := range []*core.Lease{before, during} {
			if err := lease.Complete(t.Context(), []byte("result"), time.Minute); err != nil {
				t.Errorf("complete %s: %v", lease.Key(), err)
			}
		}
		remembered := func(who string, locks *core.Locks) {
			t.Helper()
			for _, key := range []string{"before", "during"} {
				_, err := locks.Acquire(t.Context(), key)
				var busy *core.NotAcquiredError
				if !errors.As(err, &busy) || !busy.Completed || string(busy.Result) != "result" {
					t.Errorf("%s: Acquire(%q) returned %v, want completed with the stored result", who, key, err)
				}
			}
		}
		remembered("this process", locks)
		s.restart()
		s.set("", none)
		wantState(t, locks, "", "closed")
		remembered("this process, later", locks)
		remembered("elsewhere", elsewhere)
		if err := elsewhere.ForceRelease(t.Context(), "during"); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		release(t, acquire(t, locks, "during"))
		time.Sleep(time.Minute)
		release(t, acquire(t, elsewhere, "before"))
	})
}

// One engine completes its work as the server fails, while another engine over the same fallback
// keeps requesting the key.
func TestComplete_AsOutageBegins(t *testing.T) {
	for name, f := range map[string]fault{"it hangs": hung, "it is down": down} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				b := fallback.Wrap(s)
				one, two := newEngine(t, b), newEngine(t, b)
				lease := acquire(t, one, "order:42")
				s.set("", f)
				go func() { _ = lease.Complete(context.Background(), nil, time.Hour) }()
				for {
					other, err := two.Acquire(t.Context(), "order:42")
					var busy *core.NotAcquiredError
					if err == nil {
						release(t, other)
						t.Fatal("the work is done, and may be done again")
					} else if errors.As(err, &busy) && busy.Completed {
						return
					}
					time.Sleep(10 * time.Millisecond)
				}
			})
		})
	}
}

// Each case disturbs the time between the completion and the recovery in another way.
func TestComplete_ReachesServerAfterOutage(t *testing.T) {
	for name, c := range map[string]struct{ before, between func(s *store) }{
		"one reply to Acquire was lost": {before: func(s *store) {
			s.set("", losesReplies)
			time.AfterFunc(30*time.Millisecond, func() { s.set("", none) })
		}},
		"the slot moves, and its node is busy": {between: func(s *store) {
			s.set("order:42", migrating)
			time.AfterFunc(2500*time.Millisecond, func() { s.set("order:42", down) })
			time.AfterFunc(4*time.Second, func() { s.set("order:42", none) })
		}},
		"an abandoned attempt holds the key": {between: func(s *store) {
			_, _ = s.memory.Acquire(context.Background(), driver.Hold{Key: driver.Key{Name: "order:42"}, Owner: driver.NewOwner(), TTL: 4 * time.Second})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				locks := newEngine(t, fallback.Wrap(s))
				if c.before != nil {
					c.before(s)
				}
				lease := acquire(t, locks, "order:42", core.WithTTL(5*time.Second), core.WithoutRenewal())
				openBreaker(t, s, locks, down)
				time.Sleep(6 * time.Second)
				_ = lease.Complete(t.Context(), []byte("result"), time.Hour) // too late, but nobody else has the key
				time.Sleep(10 * time.Second)
				if c.between != nil {
					c.between(s)
				}
				s.set("", none)
				time.Sleep(10 * time.Second)
				_, err := newEngine(t, s).Acquire(t.Context(), "order:42")
				var busy *core.NotAcquiredError
				if !errors.As(err, &busy) || string(busy.Result) != "result" {
					t.Errorf("another process gets %v", err)
				}
			})
		})
	}
}

// The server still has the lock itself. That must not cost the next local holder its lease.
func TestComplete_CooldownEndsDuringOutage(t *testing.T) {
	for name, f := range map[string]fault{"the store had granted it": none, "the replies were lost": losesReplies} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				locks := newEngine(t, fallback.Wrap(s), core.WithTTL(time.Minute))
				s.set("", f)
				before := acquire(t, locks, "k")
				openBreaker(t, s, locks, down)
				if err := before.ReleaseAfter(t.Context(), 5*time.Second); err != nil {
					t.Error(err)
				}
				time.Sleep(15 * time.Second)
				lease := acquire(t, locks, "k")
				s.set("", none)
				wantState(t, locks, "", "closed")
				time.Sleep(time.Minute)
				release(t, lease)
			})
		})
	}
}

// A server drops the connection when a value exceeds its limit. That must neither open the breaker
// nor keep it open.
func TestComplete_OversizedResultIsNoOutage(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := smallResultStore{newStore()}
		locks := newEngine(t, fallback.Wrap(s))
		before := acquire(t, locks, "before")
		_ = before.Complete(t.Context(), make([]byte, 2<<20), time.Minute)
		time.Sleep(10 * time.Second)
		if got := breakerStates(locks)[""]; got != "closed" {
			t.Errorf("the breaker is %s", got)
		}
		openBreaker(t, s.store, locks, down)
		if err := acquire(t, locks, "during").Complete(t.Context(), make([]byte, 2<<20), time.Minute); err != nil {
			t.Error(err)
		}
		s.set("", none)
		wantState(t, locks, "", "closed")
	})
}

func TestComplete_ExpiredCooldownsFreeMemory(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		openBreaker(t, s, locks, down)
		before := heapSize()
		for i := range 4000 {
			lease := acquire(t, locks, fmt.Sprint("order:", i))
			if err := lease.ReleaseAfter(t.Context(), time.Second); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Microsecond)
		}
		during := heapSize()
		time.Sleep(time.Minute + 5*time.Second)
		if after := heapSize(); after-before > (during-before)/10 {
			t.Errorf("%d kB before, %d kB with the cooldowns, %d kB after", before>>10, during>>10, after>>10)
		}
		runtime.KeepAlive(locks)
	})
}

// Another engine's rollback is pending for the same key.
func TestComplete_LocalCopyIsDroppedAfterResync(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks, other, elsewhere := newEngine(t, b), newEngine(t, b), newEngine(t, s)
		lease := acquire(t, locks, "k", core.WithTTL(time.Minute))
		s.set("", losesReplies)
		if _, err := other.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
			t.Error(err)
		}
		wantState(t, locks, "", "open")
		if err := lease.Complete(t.Context(), []byte("result"), time.Hour); err != nil {
			t.Error(err)
		}
		s.set("", none)
		wantState(t, locks, "", "closed")
		if err := elsewhere.ForceRelease(t.Context(), "k"); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		release(t, acquire(t, elsewhere, "k"))
		release(t, acquire(t, locks, "k"))
	})
}

func TestComplete_InTwoProcessesKeepsLongerTime(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		for i, keep := range []time.Duration{2 * time.Minute, 10 * time.Minute} {
			locks := newEngine(t, fallback.Wrap(s))
			openBreaker(t, s, locks, down)
			if err := acquire(t, locks, "order:42").ReleaseAfter(t.Context(), keep); err != nil {
				t.Errorf("process %d: ReleaseAfter during the outage: %v", i, err)
			}
		}
		s.set("", none)
		time.Sleep(5 * time.Minute)
		var busy *core.NotAcquiredError
		if _, err := newEngine(t, s).Acquire(t.Context(), "order:42"); !errors.As(err, &busy) || !busy.Completed {
			t.Errorf("the work is done, and another process gets %v", err)
		}
	})
}

// A request fails, and a corrected one succeeds under the same key.
func TestComplete_ResultKeepsItsFingerprint(t *testing.T) {
	for name, c := range map[string]struct{ grantedLocally, completedLocally bool }{
		"held through the outage": {},
		"granted in the outage":   {grantedLocally: true},
		"completed in the outage": {completedLocally: true},
		"both in the outage":      {grantedLocally: true, completedLocally: true},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				b := fallback.Wrap(s)
				locks := newEngine(t, b)
				failed := acquire(t, locks, "k", core.WithFingerprint("failed"))
				if c.grantedLocally {
					openBreaker(t, s, locks, down)
				}
				release(t, failed)
				corrected := acquire(t, locks, "k", core.WithFingerprint("corrected"))

				openBreaker(t, s, locks, down)
				s.restart()
				if !c.completedLocally {
					closeBreaker(t, s, locks)
				}
				if err := corrected.Complete(t.Context(), []byte("paid"), time.Hour); err != nil {
					t.Fatal(err)
				}

				wantResultOfCorrected := func(who string, locks *core.Locks) {
					t.Helper()
					var busy *core.NotAcquiredError
					_, err := locks.Acquire(t.Context(), "k", core.WithFingerprint("corrected"))
					if !errors.As(err, &busy) || busy.Mismatch || string(busy.Result) != "paid" {
						t.Errorf("%s: the retry of the corrected request got %v, want its result", who, err)
					}
					_, err = locks.Acquire(t.Context(), "k", core.WithFingerprint("failed"))
					if !errors.As(err, &busy) || !busy.Mismatch {
						t.Errorf("%s: the retry of the failed request got %v, want a mismatch", who, err)
					}
				}
				wantResultOfCorrected("this process", newEngine(t, b))
				closeBreaker(t, s, locks)
				wantResultOfCorrected("another process", newEngine(t, s))
			})
		})
	}
}
