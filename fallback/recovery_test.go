package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
)

func TestResync_StoresLocalLeases(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two, elsewhere := newEngine(t, b), newEngine(t, b), newEngine(t, s)
		carried := acquire(t, one, "carried")
		openBreaker(t, s, one, down)
		lease := acquire(t, one, "k")
		s.restart()
		s.set("", none)
		wantState(t, one, "", "closed")
		for i, locks := range []*core.Locks{one, two, elsewhere} {
			for _, key := range []string{"k", "carried"} {
				if _, err := locks.Acquire(t.Context(), key); !errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("%s is held, and engine %d gets %v", key, i, err)
				}
			}
		}
		time.Sleep(time.Minute) // some renewals
		if err := errors.Join(lease.Context().Err(), carried.Context().Err()); err != nil {
			t.Error(err)
		}
		got := make(chan *core.Lease)
		go func() { got <- acquire(t, two, "k", core.WithWait(core.Forever)) }()
		synctest.Wait()
		start := time.Now()
		release(t, lease)
		next := <-got
		if took := time.Since(start); took > 200*time.Millisecond || next.Degraded() || next.Fence() == 0 {
			t.Errorf("the next has it after %v: degraded %v, fence %d", took, next.Degraded(), next.Fence())
		}
		release(t, next)
		release(t, carried)
	})
}

func TestResync_CoversConcurrentAcquires(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s)
		openBreaker(t, s, locks, down)
		held := acquire(t, locks, "held")
		s.set("", slow) // it takes a while to write what is held
		var leases []*core.Lease
		for i := 0; breakerStates(locks)[""] != "closed"; i++ {
			leases = append(leases, acquire(t, locks, fmt.Sprint(i)))
			time.Sleep(10 * time.Millisecond)
		}
		s.set("", none)
		for _, lease := range append(leases, held) {
			if _, err := elsewhere.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("%s is held, and another process gets %v", lease.Key(), err)
			}
			release(t, lease)
		}
	})
}

func TestResync_KeyTakenElsewhere(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		var mu sync.Mutex
		var reported []string
		locks := newEngine(t, fallback.Wrap(s, fallback.WithOnDegraded(func(d fallback.Degradation) {
			mu.Lock()
			defer mu.Unlock()
			reported = append(reported, fmt.Sprint(d.Key, " ", d.What))
		})), core.WithPrefix("shop:"))
		elsewhere := newEngine(t, s, core.WithPrefix("shop:"))
		openBreaker(t, s, locks, down)
		lease := acquire(t, locks, "k")
		s.set("", none)
		theirs := acquire(t, elsewhere, "k")
		wantState(t, locks, "", "closed")
		synctest.Wait()
		if cause := context.Cause(lease.Context()); !errors.Is(cause, core.ErrLost) {
			t.Errorf("the lease's context has ended with %v", cause)
		}
		if err := lease.Release(t.Context()); !errors.Is(err, core.ErrLost) {
			t.Errorf("its release says %v", err)
		}
		release(t, theirs)
		mu.Lock()
		defer mu.Unlock()
		want := []string{"shop:opens the breaker granted", "shop:k granted", "shop:k taken elsewhere"}
		if !slices.Equal(reported, want) {
			t.Errorf("reported %q, want %q", reported, want)
		}
	})
}

// The server recovers before the lease's next renewal, so only the resync can notice the gap.
func TestResync_ReacquiredLeaseIsDegraded(t *testing.T) {
	for name, c := range map[string]struct {
		losesData, renewedLocally bool
		reports                   int
	}{
		"data is lost":                       {true, false, 1},
		"data is lost after a local renewal": {true, true, 1},
		"data is kept":                       {false, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				var reported degradations
				locks, elsewhere := newEngine(t, fallback.Wrap(s, reported.option())), newEngine(t, s)
				lease := acquire(t, locks, "k")
				openBreaker(t, s, locks, down)
				if c.renewedLocally {
					time.Sleep(11 * time.Second)
				}

				s.set("", none)
				if c.losesData {
					s.restart()
					release(t, acquire(t, elsewhere, "k"))
				}
				wantState(t, locks, "", "closed")
				synctest.Wait()

				if lease.Degraded() != c.losesData {
					t.Errorf("Degraded is %v", lease.Degraded())
				}
				if n := reported.count(fallback.CarriedOver); n != c.reports {
					t.Errorf("reported as carried over %d times, want %d", n, c.reports)
				}
				release(t, lease)
			})
		})
	}
}

func TestResync_AfterHang(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		taken := 0
		locks := newEngine(t, fallback.Wrap(s, fallback.WithOnDegraded(func(d fallback.Degradation) {
			if d.What == fallback.TakenElsewhere {
				taken++
			}
		})))
		elsewhere := newEngine(t, s)
		var leases []*core.Lease
		for i := range 50 {
			ttl := time.Duration(10+i) * time.Second // some run out in the server, and some do not
			leases = append(leases, acquire(t, locks, fmt.Sprint(i), core.WithTTL(ttl)))
		}
		s.set("", hung)
		for i := range 50 { // new ones, and one that was released and taken again
			if i%10 == 0 {
				_ = leases[i].Release(t.Context())
				leases[i] = acquire(t, locks, fmt.Sprint(i), core.WithWait(time.Minute))
			}
		}
		time.Sleep(12 * time.Second)
		s.set("", none)
		wantState(t, locks, "", "closed")
		for range 30 {
			for i, lease := range leases {
				if l, err := elsewhere.Acquire(t.Context(), fmt.Sprint(i)); !errors.Is(err, core.ErrNotAcquired) {
					t.Fatalf("%d is held, and another process gets %v, %v", i, l, err)
				}
				if err := lease.Context().Err(); err != nil {
					t.Fatalf("lease %d ended with %v, want it to be held", i, context.Cause(lease.Context()))
				}
			}
			time.Sleep(time.Second)
		}
		synctest.Wait()
		if taken > 0 {
			t.Errorf("%d keys were reported as taken elsewhere", taken)
		}
		for _, lease := range leases {
			release(t, lease)
		}
	})
}

// The server recovers with locks that this process has abandoned, and whose keys it has acquired
// again since.
func TestResync_IgnoresOwnAbandonedLocks(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		var reported degradations
		locks, elsewhere := newEngine(t, fallback.Wrap(s, reported.option()), core.WithTTL(time.Hour)), newEngine(t, s)
		early, late := acquire(t, locks, "released early"), acquire(t, locks, "released late")
		s.set("", hung)
		if _, err := locks.Acquire(t.Context(), "given up"); !errors.Is(err, core.ErrUnavailable) {
			t.Fatal(err)
		}
		s.set("", losesReplies)
		free := acquire(t, locks, "granted twice")
		s.set("", down) // what it was sent while it hung arrives at the end
		_ = early.Release(t.Context())
		openBreaker(t, s, locks, down)
		release(t, late)
		release(t, free)
		var leases []*core.Lease
		for _, key := range []string{"released early", "released late", "given up"} {
			leases = append(leases, acquire(t, locks, key, core.WithWait(time.Second)))
		}
		s.set("", none)
		wantState(t, locks, "", "closed")
		release(t, acquire(t, elsewhere, "granted twice"))
		time.Sleep(time.Minute)
		for _, lease := range leases {
			if _, err := elsewhere.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("%s is held, and another process gets %v", lease.Key(), err)
			}
			release(t, lease)
		}
		if n := reported.count(fallback.TakenElsewhere); n > 0 {
			t.Errorf("%d keys were reported as taken elsewhere", n)
		}
	})
}

// The server replies to the probe, and hangs again while it receives the completions.
func TestResync_ServerHangsAgain(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := &completionHangsStore{store: newStore()}
		locks := newEngine(t, fallback.Wrap(s))
		openBreaker(t, s.store, locks, down)
		for i := range 640 {
			if err := acquire(t, locks, fmt.Sprint("order:", i)).ReleaseAfter(t.Context(), time.Hour); err != nil {
				t.Error(err)
			}
		}
		s.hangs.Store(true)
		s.set("", none)
		for start := time.Now(); time.Since(start) < 10*time.Second; time.Sleep(100 * time.Millisecond) {
			requested := time.Now()
			release(t, acquire(t, locks, "other"))
			if took := time.Since(requested); took > 5*time.Second {
				t.Fatalf("a lock took %v", took)
			}
		}
	})
}

// Two processes have a reader each, and a writer waits in the one that recovers first.
func TestResync_ReadersPassWaitingWriter(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		early, late := newEngine(t, fallback.Wrap(s)), newEngine(t, fallback.Wrap(s))
		openBreaker(t, s, early, down)
		time.Sleep(500 * time.Millisecond)
		openBreaker(t, s, late, down)
		readers := []*core.Lease{acquire(t, early, "k", core.WithShared()), acquire(t, late, "k", core.WithShared())}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = early.Acquire(ctx, "k", core.WithFair(), core.WithWait(core.Forever)) }()
		s.set("", none)
		time.Sleep(5 * time.Second)
		for _, lease := range readers {
			release(t, lease)
		}
	})
}

func TestResync_DepartedWriterBlocksNoReader(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks := newEngine(t, b)
		openBreaker(t, s, locks, down)
		held := acquire(t, locks, "k")
		writer := driver.Hold{Key: driver.Key{Name: "k"}, Owner: driver.NewOwner(), TTL: time.Second}
		writer.Turn = driver.NewTurn("0123456789abcdef", writer)
		if _, err := b.Acquire(t.Context(), writer); !errors.Is(err, core.ErrNotAcquired) {
			t.Fatal(err)
		}
		release(t, held)
		s.set("", none)
		wantState(t, locks, "", "closed")
		release(t, acquire(t, locks, "k", core.WithShared()))
	})
}

func TestResync_ExpiredHold(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks := newEngine(t, b)
		if _, err := b.Acquire(t.Context(), driver.Hold{Key: driver.Key{Name: "k"}, Owner: "me", TTL: time.Second}); err != nil {
			t.Fatal(err)
		}
		openBreaker(t, s, locks, down)
		time.Sleep(time.Second)
		s.restart()
		s.set("", none)
		start := time.Now()
		wantState(t, locks, "", "closed")
		if took := time.Since(start); took > 3*time.Second {
			t.Errorf("it took %v", took)
		}
		release(t, acquire(t, locks, "k"))
	})
}

func TestResync_StoresLeasesAfterOtherEngineClosed(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two, elsewhere := newEngine(t, b), newEngine(t, b), newEngine(t, s)
		openBreaker(t, s, one, down)
		lease := acquire(t, two, "k")
		if err := one.Close(t.Context()); err != nil {
			t.Error(err)
		}
		time.Sleep(3 * time.Second)
		s.set("", none)
		time.Sleep(3 * time.Second)
		if _, err := elsewhere.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("the key is held, and another process gets %v", err)
		}
		release(t, lease)
	})
}

func TestResync_SendsReleasesAfterOtherEngineClosed(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two := newEngine(t, b), newEngine(t, b)
		lease := acquire(t, two, "k", core.WithTTL(time.Hour))
		openBreaker(t, s, one, down)
		release(t, lease)
		one.Close(t.Context())
		one.Close(t.Context()) // as a deferred one would
		time.Sleep(3 * time.Second)
		s.set("", none)
		release(t, acquire(t, newEngine(t, s), "k", core.WithWait(10*time.Second)))
	})
}

// The server has recovered but does not have the lease yet. If it granted the key to another engine
// of this process, that grant would be void and the lease lost for nothing.
func TestResync_DeferredLeaseExcludesOwnProcess(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two := newEngine(t, b), newEngine(t, b)
		s.set("", down)
		lease := acquire(t, one, "k")
		wantState(t, one, "", "open")
		s.set("k", migrating)
		s.set("", none)
		wantState(t, one, "", "closed")
		s.set("k", none)
		wantBusy(t, two, "k")
		if err := lease.Extend(t.Context(), time.Minute); err != nil {
			t.Error(err)
		}
		release(t, lease)
	})
}

func TestProbe_RejectedTTLIsNoRecovery(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(maxTTLStore{s}), core.WithTTL(maxStoreTTL))
		openBreaker(t, s, locks, down)
		time.Sleep(5 * time.Second)
		if state := breakerStates(locks)[""]; state == "closed" {
			t.Errorf("the breaker is %s", state)
		}
		s.set("", none)
		wantState(t, locks, "", "closed")
	})
}

// Other processes can take a key until the resync has written it. So that must be short for a distant server, and must finish for an
// overloaded one.
func TestResync_ManyLeases(t *testing.T) {
	for name, c := range map[string]struct{ rtt, each, limit time.Duration }{
		"far away":   {rtt: 40 * time.Millisecond, limit: 500 * time.Millisecond},
		"overloaded": {each: 500 * time.Microsecond, limit: 7 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				remote := &slowGrantBackend{Backend: s, rtt: c.rtt, each: c.each, timeout: 90 * time.Millisecond}
				locks, elsewhere := newEngine(t, fallback.Wrap(remote), core.WithTTL(time.Hour)), newEngine(t, s)
				openBreaker(t, s, locks, down)
				leases := make([]*core.Lease, 1500)
				for i := range leases {
					leases[i] = acquire(t, locks, fmt.Sprint(i))
				}
				s.set("", none)
				for calls := s.count(); s.count() < calls+64; {
					time.Sleep(time.Millisecond)
				}
				start := time.Now()
				wantState(t, locks, "", "closed")
				if took := time.Since(start); took > c.limit {
					t.Errorf("it took %v, want %v at most", took, c.limit)
				}
				for _, lease := range leases {
					if _, err := elsewhere.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
						t.Fatalf("another process requests %s: %v", lease.Key(), err)
					}
					release(t, lease)
				}
			})
		})
	}
}

// A RedLock waits a quarter of the TTL for its nodes, so a much shorter probe would fail where real
// locks work.
func TestProbe_UsesLongestAllowedTTL(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(&slowGrantBackend{Backend: maxTTLStore{s}, rtt: maxStoreTTL / 10, timeout: time.Second}), core.WithTTL(maxStoreTTL))
		openBreaker(t, s, locks, none)
		wantState(t, locks, "", "closed")
	})
}

// slowGrantBackend takes two round trips per grant, plus some time for each grant in flight. Like a RedLock,
// it gives up after a quarter of the TTL or after its timeout.
type slowGrantBackend struct {
	core.Backend
	rtt, each, timeout time.Duration
	inFlight           atomic.Int64
}

func (l *slowGrantBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := l.Backend.Acquire(ctx, h)
	if err != nil {
		return grant, err
	}
	takes := 2*l.rtt + l.each*time.Duration(l.inFlight.Add(1))
	defer l.inFlight.Add(-1)
	if time.Sleep(takes); takes > min(h.TTL/4, l.timeout) {
		return driver.Grant{}, driver.ErrUnavailable
	}
	return grant, nil
}

// Other processes can take the key after recovery, so a lease that the server rejects cannot
// continue.
func TestResync_RefusedLeaseIsLost(t *testing.T) {
	for refusal, ttl := range map[error]time.Duration{core.ErrInvalidOption: time.Hour, core.ErrDenied: maxStoreTTL, core.ErrConflict: maxStoreTTL} {
		onFakeClock(t, func(t *testing.T) {
			s := newStore()
			locks := newEngine(t, fallback.Wrap(maxTTLStore{s}, fallback.WithOnDegraded(func(d fallback.Degradation) {
				if d.What == fallback.TakenElsewhere {
					t.Errorf("nobody has taken %s", d.Key)
				}
			})), core.WithTTL(maxStoreTTL))
			openBreaker(t, s, locks, down)
			refused, other := acquire(t, locks, "refused", core.WithTTL(ttl)), acquire(t, locks, "other")
			s.set("refused", map[error]fault{core.ErrDenied: denied, core.ErrConflict: wrongType}[refusal])
			s.set("", none)
			wantState(t, locks, "", "closed")
			synctest.Wait()
			if cause := context.Cause(refused.Context()); !errors.Is(cause, core.ErrLost) || !errors.Is(cause, refusal) {
				t.Errorf("its context has ended with %v, want that it is lost for %v", cause, refusal)
			}
			_ = refused.Release(t.Context())
			release(t, other)
		})
	}
}

// The resync takes five seconds. Calls for a key wait only until that key is written.
func TestResync_DelaysNoOtherKey(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks, other, elsewhere := newEngine(t, b, core.WithTTL(time.Hour)), newEngine(t, b), newEngine(t, s.memory)
		openBreaker(t, s, locks, down)
		for i := range 4100 { // five batches of a second each
			acquire(t, locks, fmt.Sprint(i))
		}
		released, completed := acquire(t, locks, "released"), acquire(t, locks, "completed")
		extended, stuck := acquire(t, locks, "extended"), acquire(t, locks, "stuck")
		s.set("", slow)
		wantState(t, locks, "", "half-open")
		time.Sleep(2*slowReply + time.Millisecond) // the probe

		var calls sync.WaitGroup
		within2s := func(name string, want error, call func(context.Context) error) {
			calls.Go(func() {
				start := time.Now()
				if err := call(t.Context()); !errors.Is(err, want) || time.Since(start) > driver.TripLimit {
					t.Errorf("%s returned after %v: %v, want %v", name, time.Since(start), err, want)
				}
			})
		}
		acquires := func(key string) func(context.Context) error {
			return func(ctx context.Context) error {
				lease, err := other.Acquire(ctx, key)
				if lease.Degraded() {
					t.Errorf("%s was granted locally", key)
				}
				return err
			}
		}
		within2s("Release", nil, released.Release)
		within2s("ReleaseAfter", nil, func(ctx context.Context) error { return completed.ReleaseAfter(ctx, time.Hour) })
		within2s("Extend", nil, func(ctx context.Context) error { return extended.Extend(ctx, 2*time.Hour) })
		within2s("Acquire of a free key", nil, acquires("free"))
		within2s("Acquire of a held key", core.ErrNotAcquired, acquires("4099"))
		calls.Wait()

		if state := breakerStates(locks)[""]; state != "half-open" {
			t.Fatalf("the breaker is %s, so the calls did not meet the resync", state)
		}
		release(t, acquire(t, elsewhere, "released"))
		for _, key := range []string{"completed", "extended", "free", "4099"} {
			wantBusy(t, elsewhere, key)
		}

		s.set("", hung)
		start := time.Now()
		_ = stuck.Release(t.Context()) // the result depends on whether the resync had reached the key
		if took := time.Since(start); took > driver.TripLimit {
			t.Errorf("Release on a hung server took %v", took)
		}
	})
}

// The resync is slow to send an owner's old release. That must not undo the owner's new grant.
func TestResync_OldReleaseDoesNotOvertakeAcquire(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(slowReleaseStore{s, slowReply})
		locks := newEngine(t, b)
		h := driver.Hold{Key: driver.Key{Name: "k"}, Owner: driver.NewOwner(), TTL: time.Minute}
		openBreaker(t, s, locks, down)
		_, _ = b.Release(t.Context(), h, driver.After{}) // the rollback of a failed attempt
		time.Sleep(2 * slowReply)

		s.set("", none)
		wantState(t, locks, "", "half-open")
		time.Sleep(slowReply + 10*time.Millisecond) // the probe
		if grant, err := b.Acquire(t.Context(), h); err != nil || grant.Degraded != "" {
			t.Fatalf("got %+v, %v", grant, err)
		}

		wantState(t, locks, "", "closed")
		wantBusy(t, newEngine(t, s), "k")
	})
}

// The breaker needs several probes. No lock may be granted locally between them, because nothing
// would write it to the server.
func TestResync_WithSeveralProbes(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithBreaker(gobreaker.Settings{MaxRequests: 3, Timeout: time.Second})))
		openBreaker(t, s, locks, slow)

		var callers sync.WaitGroup
		keys := 0
		for ; breakerStates(locks)[""] != "closed"; keys++ {
			key := fmt.Sprint(keys)
			callers.Go(func() { acquire(t, locks, key) })
			time.Sleep(100 * time.Millisecond)
		}
		callers.Wait()

		elsewhere := newEngine(t, s.memory)
		for i := range keys {
			wantBusy(t, elsewhere, fmt.Sprint(i))
		}
	})
}

// Probes and resyncs call the backend on goroutines of their own.
func TestResync_BackendPanics(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		remote := acquire(t, locks, "remote")
		openBreaker(t, s, locks, down)
		local := acquire(t, locks, "local")

		s.set("", panics)
		release(t, remote)
		wantState(t, locks, "", "closed") // a panic is no evidence of an outage
		s.set("", none)
		time.Sleep(2 * time.Second)

		elsewhere := newEngine(t, s)
		wantBusy(t, elsewhere, "local")
		release(t, acquire(t, elsewhere, "remote"))
		release(t, local)
	})
}
