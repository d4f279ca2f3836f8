package fallback_test

import (
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// cooldownCost is the documented cost of a completion without a result, whose key has 7 bytes.
const cooldownCost = 2300 + 3*7

func logTo(log *logtest.Buffer) fallback.Option {
	return fallback.WithLogger(slog.New(slog.NewTextHandler(log, nil)))
}

// wantKept checks which of the orders from 0 on are completed: each x of want stands for one that is.
func wantKept(t *testing.T, locks *core.Locks, want string) {
	t.Helper()
	synctest.Wait()
	got := []byte(strings.Repeat("-", len(want)))
	for i := range got {
		if isCompleted(t, locks, orderKey(i)) {
			got[i] = 'x'
		}
	}
	if string(got) != want {
		t.Errorf("the completed orders are %s, want %s", got, want)
	}
}

func TestWithMaxMemory_NotPositive(t *testing.T) {
	for _, bytes := range []int{0, -1} {
		_, err := core.New(fallback.Wrap(newStore(), fallback.WithMaxMemory(bytes)))
		if !errors.Is(err, core.ErrInvalidOption) || !strings.Contains(err.Error(), "fallback.WithMaxMemory") {
			t.Errorf("with %d, New returned %v, want an ErrInvalidOption that names the option", bytes, err)
		}
	}
}

func TestWithMaxMemory_ForgetsTheOldest(t *testing.T) {
	for _, policy := range []fallback.Policy{fallback.Local, fallback.Allow} {
		for name, c := range map[string]struct {
			result []byte
			limit  int
			want   string
		}{
			"cooldowns":                  {nil, 3 * cooldownCost, "---xxx"},
			"cooldowns, one byte short":  {nil, 3*cooldownCost - 1, "----xx"},
			"large results":              {make([]byte, 1<<20), 5 << 20, "--xxxx"},
			"results that exceed it all": {make([]byte, 1<<20), 1, "-----x"},
		} {
			t.Run(policy.String()+"/"+name, func(t *testing.T) {
				onFakeClock(t, func(t *testing.T) {
					s := newStore()
					locks := newEngine(t, fallback.Wrap(s, fallback.WithPolicy(policy), fallback.WithMaxMemory(c.limit)))
					openBreaker(t, s, locks, down)
					for i := range len(c.want) {
						completeOrders(t, locks, i, i+1, c.result)
						time.Sleep(3 * time.Second) // the engine repeats each completion meanwhile
						synctest.Wait()
					}
					wantKept(t, locks, c.want)

					s.set("", none)
					closeWithin(t, locks, time.Minute)
					wantKept(t, newEngine(t, s), c.want)
				})
			})
		}
	}
}

func TestWithMaxMemory_IsOneLimitForAllEnginesAndNodes(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := cluster{newStore()}
		s.sharded = func(name string) string { return name[len(name)-1:] }
		b := fallback.Wrap(s, fallback.WithMaxMemory(2*cooldownCost))
		engines := []*core.Locks{newEngine(t, b), newEngine(t, b)}
		s.set("", down)
		for i := range 4 {
			completeOrders(t, engines[i%2], i, i+1, nil)
			synctest.Wait()
		}

		for _, locks := range engines {
			wantKept(t, locks, "--xx")
		}
	})
}

func TestWithMaxMemory_KeepsLocksAndTheBackendsLeases(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s, fallback.WithMaxMemory(1))
		locks, other := newEngine(t, b), newEngine(t, b)
		granted := acquire(t, locks, "granted")
		expired := acquire(t, locks, "expired", core.WithTTL(time.Second), core.WithoutRenewal())
		openBreaker(t, s, locks, down)
		held := acquire(t, locks, "held")
		time.Sleep(2 * time.Minute) // the fallback drops its record of the expired lease

		for _, lease := range []*core.Lease{granted, expired} {
			_ = lease.Complete(t.Context(), []byte("receipt"), time.Hour) // ErrLost for the expired one
		}
		synctest.Wait()
		completeOrders(t, locks, 0, 1, nil)
		synctest.Wait()
		completeOrders(t, locks, 1, 2, nil)
		wantKept(t, other, "-x")

		for _, key := range []string{"granted", "expired"} {
			if !isCompleted(t, other, key) {
				t.Errorf("%s is free, want it to stay completed", key)
			}
		}
		wantBusy(t, other, "held")
		release(t, held)
	})
}

// Each case ends the completion of order 1. Its memory must then be available to order 2.
func TestWithMaxMemory_RefundsWhatHasEnded(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *store, *core.Locks){
		"it expires": func(*testing.T, *store, *core.Locks) { time.Sleep(2 * time.Minute) },
		"it is forced": func(t *testing.T, _ *store, locks *core.Locks) {
			_ = locks.ForceRelease(t.Context(), orderKey(1)) // the server is down
		},
		"it is stored": func(t *testing.T, s *store, locks *core.Locks) {
			s.set(orderKey(0), migrating)
			s.set("", none)
			wantState(t, locks, "", "closed")
			time.Sleep(time.Second)
			openBreaker(t, s, locks, down)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				locks := newEngine(t, fallback.Wrap(s, fallback.WithMaxMemory(2*cooldownCost)))
				openBreaker(t, s, locks, down)
				completeOrders(t, locks, 0, 1, nil)
				if err := acquire(t, locks, orderKey(1)).ReleaseAfter(t.Context(), time.Minute); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()

				end(t, s, locks)
				completeOrders(t, locks, 2, 3, nil)
				wantKept(t, locks, "x-x")
			})
		})
	}
}

func TestWithMaxMemory_ForgetsAtOnceAndWithoutACall(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		const limit = 8 << 20
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithMaxMemory(limit)))
		openBreaker(t, s, locks, down)

		result := make([]byte, 64<<10)
		calls, before := s.count(), heapSize()
		for i := range 1000 {
			completeOrders(t, locks, i, i+1, result)
			synctest.Wait()
		}
		if grown := heapSize() - before; grown > limit*11/10 {
			t.Errorf("the heap has grown by %d kB, want about the limit of %d kB", grown>>10, limit>>10)
		}
		if n := s.count() - calls; n != 0 {
			t.Errorf("the server that is down got %d calls, want none", n)
		}
		runtime.KeepAlive(locks)
	})
}

// The engine is still in its first calls for most completions when they are forgotten.
func TestWithMaxMemory_ForgetsDuringACall(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithMaxMemory(1)))
		openBreaker(t, s, locks, down)
		completeOrders(t, locks, 0, 500, nil)
		synctest.Wait()
		completeOrders(t, locks, 500, 501, nil)

		want := strings.Repeat("-", 500) + "x"
		wantKept(t, locks, want)
		s.set("", none)
		closeWithin(t, locks, time.Minute)
		wantKept(t, newEngine(t, s), want)
	})
}

func TestWithMaxMemory_LogsOnceAMinute(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var log logtest.Buffer
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, logTo(&log), fallback.WithMaxMemory(2*cooldownCost)))
		openBreaker(t, s, locks, down)
		for i := range 10 {
			completeOrders(t, locks, i, i+1, nil)
			time.Sleep(20 * time.Second)
			synctest.Wait()
		}

		for text, want := range map[string]int{
			"forgets the oldest": 3,
			"age=40s count=1 ":   1,
			"age=40s count=3 ":   2,
			"still unavailable":  3,
			"kept_bytes=4642 ":   3,
		} {
			if n := strings.Count(log.String(), text); n != want {
				t.Errorf("the log has %q %d times, want %d:\n%s", text, n, want, log.String())
			}
		}
	})
}

func TestLog_RecommendsAMemoryLimit(t *testing.T) {
	for name, c := range map[string]struct {
		option     fallback.Option
		megabytes  int
		wantAdvice bool
	}{
		"little memory":          {nil, 63, false},
		"much memory":            {nil, 65, true},
		"much memory, and limit": {fallback.WithMaxMemory(1 << 30), 65, false},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				var log logtest.Buffer
				s := newStore()
				locks := newEngine(t, fallback.Wrap(s, logTo(&log), c.option))
				openBreaker(t, s, locks, down)
				completeOrders(t, locks, 0, c.megabytes, make([]byte, 1<<20))
				time.Sleep(70 * time.Second)

				wantKept(t, locks, strings.Repeat("x", c.megabytes))
				if !strings.Contains(log.String(), "kept_bytes=") || strings.Contains(log.String(), "WithMaxMemory") != c.wantAdvice {
					t.Errorf("want the log to have kept_bytes, and to name WithMaxMemory: %v\n%s", c.wantAdvice, log.String())
				}
			})
		})
	}
}

// The engine, the fallback and the local backend share one copy of a result.
func TestComplete_CallersCannotChangeTheResult(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks, other := newEngine(t, b), newEngine(t, b)
		openBreaker(t, s, locks, down)
		result := []byte("receipt")
		completeOrders(t, locks, 0, 1, result)
		clear(result)

		for _, caller := range []*core.Locks{locks, other, locks, other} {
			var busy *core.NotAcquiredError
			if _, err := caller.Acquire(t.Context(), orderKey(0)); !errors.As(err, &busy) || string(busy.Result) != "receipt" {
				t.Fatalf("got error %v with %+v, want the result \"receipt\"", err, busy)
			}
			clear(busy.Result)
		}
	})
}
