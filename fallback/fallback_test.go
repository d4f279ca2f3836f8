package fallback_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/fallback"
)

func TestDriver(t *testing.T) {
	t.Parallel()
	t.Run("with its store", func(t *testing.T) {
		t.Parallel()
		drivertest.Run(t, func(*testing.T) driver.Backend { return fallback.Wrap(core.Local()) })
	})
	t.Run("without it", func(t *testing.T) {
		t.Parallel()
		drivertest.Run(t, func(*testing.T) driver.Backend {
			s := newStore()
			s.set("", down)
			b := fallback.Wrap(s)
			h := driver.Hold{Key: driver.Key{Name: "opens the breaker"}, Owner: "me", TTL: time.Second}
			if _, err := b.Acquire(t.Context(), h); err != nil {
				t.Fatal(err)
			}
			return joinless{b}
		})
	})
}

// joinless hides what is different without the store: nobody can be inspected, and who takes part in a hold elsewhere is believed.
type joinless struct{ driver.Backend }

func (b joinless) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Join != "" {
		return driver.Grant{}, fmt.Errorf("%w: the hold that it joins is not asked for", driver.ErrInvalidOption)
	}
	return b.Backend.Acquire(ctx, h)
}

func TestContentionAndCallersWhoLeaveAreNoFailures(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		held := acquire(t, engine(t, s), "k")
		for range 100 {
			if _, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Millisecond, cancel)
			if _, err := locks.Acquire(ctx, "k", core.WithWait(time.Minute)); !errors.Is(err, context.Canceled) {
				t.Fatal(err)
			}
		}
		s.set("", denied)
		for range 100 {
			if _, err := locks.Acquire(t.Context(), "other"); !errors.Is(err, core.ErrDenied) {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		s.set("", none)
		if got := states(locks)[""]; got != "closed" {
			t.Errorf("the breaker is %s", got)
		}
		release(t, held)
	})
}

func TestShortDeadlinesDoNotHideAHungServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		s.set("", hung)
		locks := engine(t, fallback.Wrap(s))
		for began := time.Now(); ; {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			lease, err := locks.Acquire(ctx, fmt.Sprint(time.Since(began)))
			cancel()
			if err == nil {
				if !lease.Degraded() || lease.Fence() != 0 {
					t.Errorf("degraded %v, fence %d", lease.Degraded(), lease.Fence())
				}
				release(t, lease)
				t.Logf("served after %v", time.Since(began))
				return
			}
			if time.Since(began) > 10*time.Second {
				t.Fatalf("after %v: %v", time.Since(began), err)
			}
		}
	})
}

func TestACallerIsServedWhileTheServerIsDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		s.set("", down)
		locks := engine(t, fallback.Wrap(s)) // New works
		for range 3 {                        // and the breaker opens in the same way each time
			began := time.Now()
			lease := acquire(t, locks, "k")
			if took := time.Since(began); took > 500*time.Millisecond || !lease.Degraded() || lease.Fence() != 0 {
				t.Errorf("after %v: degraded %v, fence %d", took, lease.Degraded(), lease.Fence())
			}
			if _, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("a second caller gets %v", err)
			}
			release(t, lease)
			wantState(t, locks, "", "open")
			s.set("", none)
			wantState(t, locks, "", "closed")
			if lease = acquire(t, locks, "k"); lease.Degraded() || lease.Fence() == 0 {
				t.Errorf("when it is back: degraded %v, fence %d", lease.Degraded(), lease.Fence())
			}
			release(t, lease)
			s.set("", down)
		}
	})
}

func TestABriefTroubleIsNoOutage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		s.set("", full)
		time.AfterFunc(60*time.Millisecond, func() { s.set("", none) })
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				lease := acquire(t, locks, fmt.Sprint(i))
				if lease.Degraded() {
					t.Error("degraded")
				}
				release(t, lease)
			})
		}
		wg.Wait()
		if got := states(locks)[""]; got != "closed" {
			t.Errorf("the breaker is %s", got)
		}
	})
}

func TestTheOnlyBreakerIsKnownBeforeTheFirstLock(t *testing.T) {
	rdb := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer rdb.Close()
	for _, store := range []core.Backend{newStore(), core.Redis(rdb)} {
		wantState(t, engine(t, fallback.Wrap(store)), "", "closed")
	}
}

func TestCallbacksMayUseTheLocks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		var locks *core.Locks
		var changes []string
		use := func(key string) {
			lease := acquire(t, locks, key, core.WithWait(time.Second))
			release(t, lease)
		}
		locks = engine(t, fallback.Wrap(s,
			fallback.WithBreaker(gobreaker.Settings{Name: "locks", Timeout: time.Second,
				ReadyToTrip: func(gobreaker.Counts) bool { return true },
				OnStateChange: func(name string, from, to gobreaker.State) {
					changes = append(changes, fmt.Sprint(name, " ", from, " ", to))
					use("changed")
				}}),
			fallback.WithOnDegraded(func(d fallback.Degradation) {
				if d.Key == "k" {
					use("degraded")
				}
			})))
		s.set("", down)
		lease := acquire(t, locks, "k")
		wantState(t, locks, "", "open")
		s.set("", none)
		wantState(t, locks, "", "closed")
		synctest.Wait()
		release(t, lease)
		if want := []string{"locks closed open", "locks open half-open", "locks half-open closed"}; !slices.Equal(changes, want) {
			t.Errorf("told of %q, want %q", changes, want)
		}
	})
}

// Each minute without the store is one line in the log, with how many locks were granted meanwhile.
func TestEachMinuteOfAnOutageIsLogged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var log bytes.Buffer
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))))
		open(t, s, locks, down)
		for range 30 {
			time.Sleep(10 * time.Second)
			release(t, acquire(t, locks, "k"))
		}
		synctest.Wait()
		if n := strings.Count(log.String(), "still away"); n < 4 || n > 5 {
			t.Errorf("%d lines in 5 minutes:\n%s", n, log.String())
		}
		if !strings.Contains(log.String(), `since the last line"=6`) {
			t.Errorf("it does not tell of six locks a minute:\n%s", log.String())
		}
	})
}

// open has the breaker open with the server as it then stays.
func open(t *testing.T, s *store, locks *core.Locks, f fault) {
	t.Helper()
	s.set("", down)
	release(t, acquire(t, locks, "opens the breaker"))
	wantState(t, locks, "", "open")
	s.set("", f)
}

func TestALeaseOfTheServerIsReleasedThere(t *testing.T) {
	for name, f := range map[string]fault{"a full server frees at once": full, "one that hangs is told when it is back": hung} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newStore()
				locks, elsewhere := engine(t, fallback.Wrap(s)), engine(t, s)
				lease := acquire(t, locks, "k")
				open(t, s, locks, f)
				began := time.Now()
				release(t, lease)
				if took := time.Since(began); took > 100*time.Millisecond {
					t.Errorf("the release took %v", took)
				}
				release(t, acquire(t, locks, "k")) // it is free here
				if f == hung {
					s.set("", none)
					wantState(t, locks, "", "closed")
				}
				synctest.Wait()
				if info, err := elsewhere.Inspect(t.Context(), "k"); err != nil || info.Held {
					t.Errorf("in the store it is %+v, %v", info, err)
				}
			})
		})
	}
}

func TestWhatIsHeldHereIsWrittenWhenTheServerIsBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two, elsewhere := engine(t, b), engine(t, b), engine(t, s)
		carried := acquire(t, one, "carried")
		open(t, s, one, down)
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
		began := time.Now()
		release(t, lease)
		next := <-got
		if took := time.Since(began); took > 200*time.Millisecond || next.Degraded() || next.Fence() == 0 {
			t.Errorf("the next has it after %v: degraded %v, fence %d", took, next.Degraded(), next.Fence())
		}
		release(t, next)
		release(t, carried)
	})
}

func TestWhoComesWhileTheServerComesBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := engine(t, fallback.Wrap(s)), engine(t, s)
		open(t, s, locks, down)
		held := acquire(t, locks, "held")
		s.set("", slow) // it takes a while to write what is held
		var leases []*core.Lease
		for i := 0; states(locks)[""] != "closed"; i++ {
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

func TestAnotherProcessHasTheKeyWhenTheServerIsBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		var mu sync.Mutex
		var told []string
		locks := engine(t, fallback.Wrap(s, fallback.WithOnDegraded(func(d fallback.Degradation) {
			mu.Lock()
			defer mu.Unlock()
			told = append(told, fmt.Sprint(d.Key, " ", d.What))
		})), core.WithPrefix("shop:"))
		elsewhere := engine(t, s, core.WithPrefix("shop:"))
		open(t, s, locks, down)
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
		if !slices.Equal(told, want) {
			t.Errorf("told of %q, want %q", told, want)
		}
	})
}

func TestAServerThatHungKeepsWhatItHeld(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		taken := 0
		locks := engine(t, fallback.Wrap(s, fallback.WithOnDegraded(func(d fallback.Degradation) {
			if d.What == fallback.TakenElsewhere {
				taken++
			}
		})))
		elsewhere := engine(t, s)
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
					t.Fatalf("%d: %v", i, context.Cause(lease.Context()))
				}
			}
			time.Sleep(time.Second)
		}
		synctest.Wait()
		if taken > 0 {
			t.Errorf("%d alarms", taken)
		}
		for _, lease := range leases {
			release(t, lease)
		}
	})
}

// TestOwnRemainsAreNoStrangers has the server come back with locks that this process had given up, some of which it has taken since.
func TestOwnRemainsAreNoStrangers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		var told alarms
		locks, elsewhere := engine(t, fallback.Wrap(s, told.option()), core.WithTTL(time.Hour)), engine(t, s)
		early, late := acquire(t, locks, "released early"), acquire(t, locks, "released late")
		s.set("", hung)
		if _, err := locks.Acquire(t.Context(), "given up"); !errors.Is(err, core.ErrUnavailable) {
			t.Fatal(err)
		}
		s.set("", deafened)
		free := acquire(t, locks, "granted twice")
		s.set("", down) // what it was sent while it hung arrives at the end
		_ = early.Release(t.Context())
		open(t, s, locks, down)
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
		if n := told.count(fallback.TakenElsewhere); n > 0 {
			t.Errorf("%d alarms", n)
		}
	})
}

func TestALeaseEndsHereNotLaterThanInTheStore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		first := driver.Hold{Key: driver.Key{Name: "k"}, Owner: "first", TTL: time.Second}
		s.set("", slow)
		if _, err := b.Acquire(t.Context(), first); err != nil {
			t.Fatal(err)
		}
		s.set("", none)
		time.Sleep(time.Second - slowness)
		second := first
		second.Owner = "second"
		if _, err := b.Acquire(t.Context(), second); err != nil {
			t.Error(err)
		}
	})
}

func TestAServerThatForgetsEverythingMakesNoSecondHolder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two := engine(t, b), engine(t, b)
		first := acquire(t, one, "k")
		s.restart() // too fast for any breaker
		began, trips := time.Now(), s.count()
		second := acquire(t, two, "k", core.WithWait(time.Minute))
		if took := time.Since(began); first.Context().Err() == nil || took > 15*time.Second {
			t.Errorf("the second has it after %v, the first has ended with %v", took, context.Cause(first.Context()))
		}
		if n := s.count() - trips; n > 50*int(time.Since(began).Seconds()) {
			t.Errorf("%d trips in %v of waiting", n, time.Since(began))
		}
		release(t, second)
	})
}

// The answer to a ForceRelease was lost: the store still has the hold, and this process has given it up.
func TestWhoIsForcedOutIsToldBeforeTheKeyIsFree(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := engine(t, fallback.Wrap(s)), engine(t, s.memory)
		lease := acquire(t, locks, "k", core.WithTTL(9*time.Second))
		s.set("", down)
		if err := locks.ForceRelease(t.Context(), "k"); !errors.Is(err, core.ErrUnavailable) {
			t.Error(err)
		}
		s.set("", slow)
		next := acquire(t, elsewhere, "k", core.WithWait(time.Minute))
		if lease.Context().Err() == nil {
			t.Error("another process has the key, and who was forced out does not know it")
		}
		release(t, next)
	})
}

// The store cannot be told of a ForceRelease, and is told of the releases when it is back.
func TestWhatIsForcedInAnOutageIsFreeAfterIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := engine(t, fallback.Wrap(s)), engine(t, s)
		released, completed := acquire(t, locks, "released", core.WithTTL(time.Hour)), acquire(t, locks, "completed", core.WithTTL(time.Hour))
		held := acquire(t, locks, "held")
		open(t, s, locks, down)
		release(t, released)
		if err := completed.ReleaseAfter(t.Context(), time.Hour); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		keys := []string{"released", "completed", "held"}
		for _, key := range keys {
			if err := locks.ForceRelease(t.Context(), key); !errors.Is(err, core.ErrUnavailable) {
				t.Error(err)
			}
		}
		synctest.Wait()
		release(t, acquire(t, locks, "completed")) // it is free here
		<-held.Context().Done()
		s.set("", none)
		wantState(t, locks, "", "closed")
		for _, key := range keys {
			if lease, err := elsewhere.Acquire(t.Context(), key); err != nil {
				t.Errorf("nobody has the key, and another process gets %v", err)
			} else {
				release(t, lease)
			}
		}
	})
}

// The holder is forced out long before its next renewal, while the store is away.
func TestWhoIsForcedOutInAnOutageDoesNotGoOnBesideTheNext(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks, other, elsewhere := engine(t, b), engine(t, b), engine(t, s)
		lease := acquire(t, locks, "k", core.WithTTL(time.Hour))
		open(t, s, locks, down)
		if err := locks.ForceRelease(t.Context(), "k"); !errors.Is(err, core.ErrUnavailable) {
			t.Error(err)
		}
		next := acquire(t, other, "k")
		synctest.Wait()
		if lease.Context().Err() == nil {
			t.Error("the next has the key here, and who was forced out does not know it")
		}
		release(t, next)
		s.set("", none)
		wantState(t, locks, "", "closed")
		release(t, acquire(t, elsewhere, "k"))
		if lease.Context().Err() == nil {
			t.Error("another process has the key, and who was forced out does not know it")
		}
	})
}

// A process that ends in an outage waits until the store knows of the work that it has completed.
func TestCloseWaitsUntilCompletedWorkIsKnown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		lease := acquire(t, locks, "order:42")
		open(t, s, locks, down)
		if err := lease.ReleaseAfter(t.Context(), time.Hour); err != nil {
			t.Error(err)
		}
		time.AfterFunc(10*time.Second, func() { s.set("", none) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := locks.Close(ctx); err != nil {
			t.Error(err)
		}
		if _, err := engine(t, s).Acquire(t.Context(), "order:42"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("the work is done, and another process gets %v", err)
		}
	})
}

// One engine forces a key that another of the same process holds: that one knows it before the key is taken again.
func TestWhoIsForcedByAnotherEngineIsTold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := fallback.Wrap(newStore())
		one, two := engine(t, b), engine(t, b)
		lease := acquire(t, one, "k", core.WithTTL(time.Hour))
		if err := two.ForceRelease(t.Context(), "k"); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if lease.Context().Err() == nil {
			t.Error("he works on")
		}
	})
}

// An operator may not force a key out of the store. Its holder keeps it.
func TestAForceReleaseThatIsDeniedTakesNothingAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		locks := engine(t, fallback.Wrap(guarded{newStore()}))
		lease := acquire(t, locks, "k", core.WithTTL(3*time.Second))
		if err := locks.ForceRelease(t.Context(), "k"); !errors.Is(err, core.ErrDenied) {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		release(t, lease)
	})
}

// Two engines name one lock in two ways. What one has given up there is no concern of the other's hold.
func TestPrefixesMayOverlap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := fallback.Wrap(&deaf{store: newStore()})
		one, two := engine(t, b, core.WithPrefix("shop:")), engine(t, b)
		lease := acquire(t, one, "order:42", core.WithTTL(3*time.Second))
		if _, err := two.Acquire(t.Context(), "shop:order:42", core.WithWait(50*time.Millisecond)); !errors.Is(err, core.ErrNotAcquired) {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		release(t, lease)
	})
}

// TestAKeyMovesToAnotherNode is a failover: the old master never comes back, and the new one has not heard of the latest locks.
func TestAKeyMovesToAnotherNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster()
		var told alarms
		locks, elsewhere := engine(t, fallback.Wrap(c, told.option())), engine(t, c)
		c.set("a", down)
		var leases []*core.Lease
		for i := range 20 {
			leases = append(leases, acquire(t, locks, fmt.Sprint("a", i), core.WithTTL(time.Duration(i+1)*time.Second)))
		}
		c.mu.Lock()
		c.sharded = func(string) string { return "b" }
		c.mu.Unlock()
		wantState(t, locks, "a", "open")
		wantState(t, locks, "a", "closed")
		time.Sleep(time.Minute)
		for _, lease := range leases {
			if _, err := elsewhere.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("%s is held, and another process gets %v", lease.Key(), err)
			}
			release(t, lease)
		}
		if n := told.count(fallback.TakenElsewhere); n > 0 {
			t.Errorf("%d alarms", n)
		}
	})
}

// A key that is held here moves to a node that is well. The next renewal takes it there, and is overtaken by the release.
func TestAKeyThatHasMovedIsReleasedWhileItIsRenewed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := distant{newCluster()}
		locks, elsewhere := engine(t, fallback.Wrap(s)), engine(t, s.memory)
		s.set("k", down)
		lease := acquire(t, locks, "k")
		s.store.mu.Lock()
		s.sharded = func(string) string { return "other" }
		s.store.mu.Unlock()
		go func() { _ = lease.Extend(context.Background(), time.Minute) }()
		time.Sleep(10 * time.Millisecond)
		_ = lease.Release(t.Context()) // the new node does not have it yet
		time.Sleep(time.Second)
		next, err := elsewhere.Acquire(t.Context(), "k")
		if err != nil {
			t.Fatalf("the key is held for nobody: %v", err)
		}
		release(t, next)
	})
}

func TestOneNodeIsDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster()
		locks := engine(t, fallback.Wrap(c))
		c.set("a", down)
		a, b := acquire(t, locks, "a1"), acquire(t, locks, "b1")
		if !a.Degraded() || b.Degraded() {
			t.Errorf("degraded: a %v, b %v", a.Degraded(), b.Degraded())
		}
		wantState(t, locks, "a", "open")
		wantState(t, locks, "b", "closed")
		c.set("a", none)
		wantState(t, locks, "a", "closed")
		release(t, a)
		release(t, b)
	})
}

func TestALockThatWantsReplicasFailsAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		for range 20 {
			if _, err := locks.Acquire(t.Context(), "a", core.WithReplicas(1, time.Second)); !errors.Is(err, core.ErrUnavailable) {
				t.Fatal(err)
			}
			lease := acquire(t, locks, "b")
			if lease.Degraded() {
				t.Fatal("the others are degraded")
			}
			release(t, lease)
			time.Sleep(100 * time.Millisecond)
		}
		s.set("", down)
		lease := acquire(t, locks, "a", core.WithReplicas(1, time.Second)) // now it is the server's fault
		if !lease.Degraded() {
			t.Error("not degraded")
		}
		release(t, lease)
	})
}

func TestWhatWasCompletedWhileTheServerWasAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := engine(t, fallback.Wrap(s)), engine(t, s)
		before := acquire(t, locks, "before")
		open(t, s, locks, down)
		during := acquire(t, locks, "during")
		for _, lease := range []*core.Lease{before, during} {
			if err := lease.Complete(t.Context(), []byte("answer"), time.Minute); err != nil {
				t.Errorf("complete %s: %v", lease.Key(), err)
			}
		}
		remembered := func(who string, locks *core.Locks) {
			t.Helper()
			for _, key := range []string{"before", "during"} {
				_, err := locks.Acquire(t.Context(), key)
				var busy *core.NotAcquiredError
				if !errors.As(err, &busy) || !busy.Completed || string(busy.Result) != "answer" {
					t.Errorf("%s, %s: %v", who, key, err)
				}
			}
		}
		remembered("here", locks)
		s.restart()
		s.set("", none)
		wantState(t, locks, "", "closed")
		remembered("here, later", locks)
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

// An engine completes its work as the server goes away, and another one over the same fallback asks for the key all the time.
func TestWhatIsCompletedAsTheServerGoesAwayIsNotDoneAgain(t *testing.T) {
	for name, f := range map[string]fault{"it hangs": hung, "it is down": down} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newStore()
				b := fallback.Wrap(s)
				one, two := engine(t, b), engine(t, b)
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

// The slot of one key is on its way when the server is back. All others are locked there again, and that one as soon as it can be.
func TestASlotThatMovesKeepsNoOtherKeyAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		open(t, s, locks, down)
		lease := acquire(t, locks, "moved", core.WithTTL(time.Minute))
		s.set("moved", moves)
		s.set("", none)
		wantState(t, locks, "", "closed")
		if other := acquire(t, locks, "other"); other.Degraded() {
			t.Error("another key is locked here only")
		}
		s.set("moved", none)
		time.Sleep(2 * time.Second)
		if _, err := engine(t, s).Acquire(t.Context(), "moved"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("another process may have the key: %v", err)
		}
		release(t, lease)
	})
}

// leaveToTell has the slot of "k" be on its way when the server is back: so its node is told of a release a little later.
func leaveToTell(t *testing.T, s *store, locks *core.Locks) {
	t.Helper()
	open(t, s, locks, down)
	early := acquire(t, locks, "k")
	s.set("k", moves)
	s.set("", none)
	wantState(t, locks, "", "closed")
	release(t, early)
	s.set("k", none)
}

// Just when its node is to be told of a release, somebody asks for the key, and
// asks again because the first answer was lost.
func TestWhoAsksAgainKeepsWhatHeIsGranted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := engine(t, fallback.Wrap(lossy{s, map[string]bool{}})), engine(t, s)
		leaveToTell(t, s, locks)
		time.Sleep(980 * time.Millisecond)
		lease := acquire(t, locks, "k")
		time.Sleep(100 * time.Millisecond)
		if _, err := elsewhere.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("two have the key, of whom the first has it for %v more: %v", lease.Remaining(), err)
		}
		release(t, lease)
	})
}

// As above, and an operator takes the key away from whoever has it by then.
func TestWhoIsForcedOutElsewhereStaysOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := engine(t, fallback.Wrap(s)), engine(t, s)
		leaveToTell(t, s, locks)
		lease := acquire(t, locks, "k")
		if err := elsewhere.ForceRelease(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		release(t, acquire(t, elsewhere, "k"))
		_ = lease.Release(t.Context())
	})
}

// Each time something else happens between the end of the work and the end of the outage. Another process is to learn of the work.
func TestWhatIsCompletedInAnOutageReachesTheStore(t *testing.T) {
	for name, c := range map[string]struct{ before, between func(s *store) }{
		"the answer to Acquire was lost once": {before: func(s *store) {
			s.set("", deafened)
			time.AfterFunc(30*time.Millisecond, func() { s.set("", none) })
		}},
		"the slot moves, and its node is busy": {between: func(s *store) {
			s.set("order:42", moves)
			time.AfterFunc(2500*time.Millisecond, func() { s.set("order:42", down) })
			time.AfterFunc(4*time.Second, func() { s.set("order:42", none) })
		}},
		"an attempt has the key that was given up": {between: func(s *store) {
			_, _ = s.memory.Acquire(context.Background(), driver.Hold{Key: driver.Key{Name: "order:42"}, Owner: driver.NewOwner(), TTL: 4 * time.Second})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newStore()
				locks := engine(t, fallback.Wrap(s))
				if c.before != nil {
					c.before(s)
				}
				lease := acquire(t, locks, "order:42", core.WithTTL(5*time.Second), core.WithoutRenewal())
				open(t, s, locks, down)
				time.Sleep(6 * time.Second)
				_ = lease.Complete(t.Context(), []byte("answer"), time.Hour) // too late, but nobody else has the key
				time.Sleep(10 * time.Second)
				if c.between != nil {
					c.between(s)
				}
				s.set("", none)
				time.Sleep(10 * time.Second)
				_, err := engine(t, s).Acquire(t.Context(), "order:42")
				var busy *core.NotAcquiredError
				if !errors.As(err, &busy) || string(busy.Result) != "answer" {
					t.Errorf("another process is told %v", err)
				}
			})
		})
	}
}

// The cooldown is over before the outage is, and the lock itself stands in the store still. Who has the key here meanwhile keeps it.
func TestACooldownThatIsOverLeavesNoStranger(t *testing.T) {
	for name, f := range map[string]fault{"the store had granted it": none, "the store's answers were lost": deafened} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newStore()
				locks := engine(t, fallback.Wrap(s), core.WithTTL(time.Minute))
				s.set("", f)
				before := acquire(t, locks, "k")
				open(t, s, locks, down)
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

// The server answers one question, and hangs again while it is told what was completed in the outage.
func TestAServerThatHangsAgainKeepsNobodyWaiting(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := &relapsing{store: newStore()}
		locks := engine(t, fallback.Wrap(s))
		open(t, s.store, locks, down)
		for i := range 640 {
			if err := acquire(t, locks, fmt.Sprint("order:", i)).ReleaseAfter(t.Context(), time.Hour); err != nil {
				t.Error(err)
			}
		}
		s.hangs.Store(true)
		s.set("", none)
		for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(100 * time.Millisecond) {
			asked := time.Now()
			release(t, acquire(t, locks, "other"))
			if took := time.Since(asked); took > 5*time.Second {
				t.Fatalf("a lock took %v", took)
			}
		}
	})
}

// A RedLock whose nodes were restarted grants nothing for a time. Nor does this process then: what was locked before may still be held.
func TestAQuarantineIsNoOutage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		lease := acquire(t, locks, "k")
		open(t, s, locks, quarantined)
		wantState(t, locks, "", "closed")
		if _, err := locks.Acquire(t.Context(), "other"); !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
		release(t, lease)
	})
}

// Two processes have a reader each when the server is back, and a writer waits in the one that notices first.
func TestAWriterWhoWaitsTakesNoReadersAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		early, late := engine(t, fallback.Wrap(s)), engine(t, fallback.Wrap(s))
		open(t, s, early, down)
		time.Sleep(500 * time.Millisecond)
		open(t, s, late, down)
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

// A server breaks off at a value that is larger than it allows. That is no outage, and does not make one last.
func TestAResultThatIsTooLargeKeepsNoServerAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := picky{newStore()}
		locks := engine(t, fallback.Wrap(s))
		before := acquire(t, locks, "before")
		_ = before.Complete(t.Context(), make([]byte, 2<<20), time.Minute)
		time.Sleep(10 * time.Second)
		if got := states(locks)[""]; got != "closed" {
			t.Errorf("the breaker is %s", got)
		}
		open(t, s.store, locks, down)
		if err := acquire(t, locks, "during").Complete(t.Context(), make([]byte, 2<<20), time.Minute); err != nil {
			t.Error(err)
		}
		s.set("", none)
		wantState(t, locks, "", "closed")
	})
}

// The key has moved to a node that is well and does not know the lock. It may stumble just as the work is done.
func TestWhatIsCompletedAtAnotherNodeReachesIt(t *testing.T) {
	for name, early := range map[string]bool{"locked here": false, "carried over": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster()
				locks := engine(t, fallback.Wrap(c), core.WithTTL(6*time.Second))
				var lease *core.Lease
				if early {
					lease = acquire(t, locks, "a1")
				}
				c.set("a", down)
				if release(t, acquire(t, locks, "a2")); early {
					time.Sleep(3 * time.Second) // a renewal
					c.restart()
				} else {
					lease = acquire(t, locks, "a1")
				}
				c.mu.Lock()
				c.sharded = func(string) string { return "b" }
				c.mu.Unlock()
				if !early {
					c.set("b", down)
					time.AfterFunc(60*time.Millisecond, func() { c.set("b", none) })
				}
				_ = lease.ReleaseAfter(t.Context(), time.Hour)
				time.Sleep(time.Second)
				if _, err := engine(t, c).Acquire(t.Context(), "a1"); !errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("another process gets %v", err)
				}
			})
		})
	}
}

// One of two readers has completed the work. An operator frees the key, and this process does not remember either.
func TestWhatIsForcedIsForgottenHereToo(t *testing.T) {
	store := core.Local()
	locks := engine(t, fallback.Wrap(store))
	one, two := acquire(t, locks, "k", core.WithShared()), acquire(t, locks, "k", core.WithShared())
	if err := one.ReleaseAfter(t.Context(), time.Hour); err != nil {
		t.Error(err)
	}
	release(t, two)
	if err := engine(t, store).ForceRelease(t.Context(), "k"); err != nil {
		t.Error(err)
	}
	release(t, acquire(t, locks, "k"))
}

func TestCooldownsThatAreOverLeaveNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		open(t, s, locks, down)
		before := heap()
		for i := range 4000 {
			lease := acquire(t, locks, fmt.Sprint("order:", i))
			if err := lease.ReleaseAfter(t.Context(), time.Minute); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		during := heap()
		time.Sleep(time.Minute + 5*time.Second)
		if after := heap(); after-before > (during-before)/10 {
			t.Errorf("%d kB before, %d kB with the cooldowns, %d kB after", before>>10, during>>10, after>>10)
		}
		runtime.KeepAlive(locks)
	})
}

// Another engine's question is owed to the store beside what was completed.
func TestWhatWasCompletedIsNotKeptHereForGood(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks, other, elsewhere := engine(t, b), engine(t, b), engine(t, s)
		lease := acquire(t, locks, "k", core.WithTTL(time.Minute))
		s.set("", deafened)
		if _, err := other.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
			t.Error(err)
		}
		wantState(t, locks, "", "open")
		if err := lease.Complete(t.Context(), []byte("answer"), time.Hour); err != nil {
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

// The store hangs while many locks are released, and is back before those releases are given up.
func TestLateReleasesLeaveNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		var leases []*core.Lease
		for i := range 2000 {
			leases = append(leases, acquire(t, locks, fmt.Sprint("order:", i), core.WithTTL(time.Minute)))
		}
		open(t, s, locks, hung)
		before := heap()
		for _, lease := range leases {
			go func() { _ = lease.Complete(t.Context(), make([]byte, 10<<10), 5*time.Second) }()
		}
		clear(leases)
		time.Sleep(100 * time.Millisecond)
		during := heap()
		s.set("", none)
		wantState(t, locks, "", "closed")
		time.Sleep(time.Minute)
		if after := heap(); after-before > (during-before)/20 {
			t.Errorf("%d kB before, %d kB during, %d kB after", before>>10, during>>10, after>>10)
		}
		runtime.KeepAlive(locks)
	})
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestEverybodyPassesWithPolicyAllow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithPolicy(fallback.Allow)), core.WithTTL(3*time.Second))
		before := acquire(t, locks, "held before")
		defer release(t, before)
		open(t, s, locks, down)
		time.Sleep(2 * time.Second) // a renewal
		release(t, acquire(t, locks, "held before"))
		a, b := acquire(t, locks, "k"), acquire(t, locks, "k")
		if !a.Degraded() || !b.Degraded() {
			t.Error("not degraded")
		}
		s.set("", none)
		wantState(t, locks, "", "closed")
		time.Sleep(time.Minute)
		c := acquire(t, locks, "k") // they keep nobody out
		for _, lease := range []*core.Lease{a, b, c} {
			if err := lease.Context().Err(); err != nil {
				t.Error(context.Cause(lease.Context()))
			}
			release(t, lease)
		}
	})
}

func TestWithMaxLocalHoldALeaseEnds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithMaxLocalHold(time.Minute)), core.WithTTL(10*time.Second))
		carried := acquire(t, locks, "carried")
		open(t, s, locks, down)
		began := time.Now()
		here := acquire(t, locks, "here")
		for _, lease := range []*core.Lease{here, carried} {
			<-lease.Context().Done()
			if took := time.Since(began); took < 45*time.Second || took > time.Minute+5*time.Second {
				t.Errorf("%s ended after %v: %v", lease.Key(), took, context.Cause(lease.Context()))
			}
		}
	})
}

func TestWithMaxLocalHoldEachOutageCounts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithMaxLocalHold(time.Minute)), core.WithTTL(10*time.Second))
		lease := acquire(t, locks, "k")
		for range 3 {
			open(t, s, locks, down)
			time.Sleep(40 * time.Second)
			s.set("", none)
			wantState(t, locks, "", "closed")
			time.Sleep(10 * time.Second)
		}
		release(t, lease)
	})
}

func TestAWrappedBackendWorks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, struct{ core.Backend }{fallback.Wrap(struct{ core.Backend }{s})})
		lease := acquire(t, locks, "k")
		s.set("", down)
		release(t, acquire(t, locks, "other"))
		s.set("", none)
		time.Sleep(time.Minute)
		release(t, lease)
	})
	blind := engine(t, fallback.Wrap(struct{ core.Backend }{core.Local()}))
	if _, err := blind.Inspect(t.Context(), "k"); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("Inspect where the store cannot: %v", err)
	}
	if _, err := core.New(fallback.Wrap(nil)); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("Wrap(nil): %v", err)
	}
	if _, err := core.New(fallback.Wrap(core.Local(), fallback.WithMaxLocalHold(-1))); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("WithMaxLocalHold(-1): %v", err)
	}
}

// TestTheServerFlaps has two engines of one process take the same keys while their server comes and goes in all ways.
func TestTheServerFlaps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s, fallback.WithBreaker(gobreaker.Settings{Timeout: 500 * time.Millisecond,
			ReadyToTrip: func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= 2 }}))
		engines := []*core.Locks{engine(t, b), engine(t, b)}
		var mu sync.Mutex
		holders, grants, degraded := map[string]int{}, 0, 0
		ctx, stop := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		for i := range 32 {
			wg.Go(func() {
				for n := i; ctx.Err() == nil; n++ {
					key := fmt.Sprint("k", n%8)
					lease, err := engines[i%2].Acquire(ctx, key, core.WithTTL(4*time.Second),
						core.WithWait(time.Duration(n%3)*100*time.Millisecond))
					if err != nil {
						time.Sleep(time.Millisecond)
						continue
					}
					mu.Lock()
					holders[key]++
					grants++
					if lease.Degraded() {
						degraded++
					}
					if holders[key] > 1 {
						t.Errorf("%s has %d holders", key, holders[key])
					}
					mu.Unlock()
					time.Sleep(time.Duration(1+n%5) * 20 * time.Millisecond)
					mu.Lock()
					holders[key]--
					mu.Unlock()
					_ = lease.Release(context.Background())
				}
			})
		}
		for range 3 {
			for _, f := range []fault{down, hung, deafened, full} {
				s.set("", f)
				time.Sleep(1300 * time.Millisecond)
				if f == full {
					s.restart()
				}
				s.set("", none)
				time.Sleep(1300 * time.Millisecond)
			}
		}
		stop()
		wg.Wait()
		wantState(t, engines[0], "", "closed")
		time.Sleep(5 * time.Second) // every TTL
		t.Logf("%d grants, %d degraded", grants, degraded)
		if degraded == 0 || degraded == grants {
			t.Errorf("%d of %d grants were degraded", degraded, grants)
		}
		for i := range 8 {
			release(t, acquire(t, engines[0], fmt.Sprint("k", i)))
		}
	})
}

// TestADoubtfulQuestionLocksNothingForLong: the first answer is lost, the questions after it are not sent, and the breaker stays closed.
// What the store has carried out is taken back.
func TestADoubtfulQuestionLocksNothingForLong(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithBreaker(gobreaker.Settings{ReadyToTrip: func(gobreaker.Counts) bool { return false }})))
		s.set("", deafened)
		time.AfterFunc(20*time.Millisecond, func() { s.set("", down) })
		if _, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrUnavailable) {
			t.Fatal(err)
		}
		s.set("", none)
		time.Sleep(5 * time.Second)
		release(t, acquire(t, engine(t, s), "k"))
	})
}

// A lock was asked of the store, then granted here, and released. The question arrives when the store has been told of that.
func TestALateQuestionLocksNothingForLong(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := &belated{store: newStore()}
		locks := engine(t, fallback.Wrap(s))
		s.set("", down)
		release(t, acquire(t, locks, "k"))
		s.set("", none)
		time.Sleep(15 * time.Second)
		release(t, acquire(t, engine(t, s), "k"))
	})
}

// TestALeaseOfADeadMasterMovesWithItsKey: the new master has not heard of it, and learns of it with the next renewal.
func TestALeaseOfADeadMasterMovesWithItsKey(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster()
		locks := engine(t, fallback.Wrap(c, fallback.WithBreaker(gobreaker.Settings{Timeout: time.Minute,
			ReadyToTrip: func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= 3 }})))
		lease := acquire(t, locks, "a1", core.WithTTL(6*time.Second))
		c.set("a", down)
		release(t, acquire(t, locks, "a2"))
		time.Sleep(3 * time.Second) // a renewal
		c.restart()
		c.mu.Lock()
		c.sharded = func(string) string { return "b" }
		c.mu.Unlock()
		time.Sleep(10 * time.Second)
		if err := lease.Context().Err(); err != nil {
			t.Error(context.Cause(lease.Context()))
		}
		if _, err := engine(t, c).Acquire(t.Context(), "a1"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("another process gets %v", err)
		}
		release(t, lease)
	})
}

// A writer has waited while the server was away, and has left since. The server lets readers pass.
func TestWhoHasWaitedInAnOutageKeepsNobodyOutAfterIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks := engine(t, b)
		open(t, s, locks, down)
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

func TestAHoldThatHasRunOutDoesNotKeepTheServerAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks := engine(t, b)
		if _, err := b.Acquire(t.Context(), driver.Hold{Key: driver.Key{Name: "k"}, Owner: "me", TTL: time.Second}); err != nil {
			t.Fatal(err)
		}
		open(t, s, locks, down)
		time.Sleep(time.Second)
		s.restart()
		s.set("", none)
		began := time.Now()
		wantState(t, locks, "", "closed")
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("it took %v", took)
		}
		release(t, acquire(t, locks, "k"))
	})
}

// One of two engines is closed in an outage. What the other holds is written all the same when the store is back.
func TestAnEngineThatIsClosedLeavesTheOthersLocks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two, elsewhere := engine(t, b), engine(t, b), engine(t, s)
		open(t, s, one, down)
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

// Two processes do the same work in an outage. It counts as done for as long as either of them keeps it.
func TestWorkThatTwoHaveCompletedIsKeptForTheLonger(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		for i, keep := range []time.Duration{2 * time.Minute, 10 * time.Minute} {
			locks := engine(t, fallback.Wrap(s))
			open(t, s, locks, down)
			if err := acquire(t, locks, "order:42").ReleaseAfter(t.Context(), keep); err != nil {
				t.Error(i, err)
			}
		}
		s.set("", none)
		time.Sleep(5 * time.Minute)
		var busy *core.NotAcquiredError
		if _, err := engine(t, s).Acquire(t.Context(), "order:42"); !errors.As(err, &busy) || !busy.Completed {
			t.Errorf("the work is done, and another process gets %v", err)
		}
	})
}

// Who comes while the server hangs is served here within the 2 s that a question takes, whatever others have left behind.
func TestNobodyWaitsForWhatOthersHaveLeftInAHungServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		s.set("", hung)
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				began := time.Now()
				lease, err := locks.Acquire(t.Context(), "k")
				if took := time.Since(began); took > driver.TripLimit+100*time.Millisecond {
					t.Errorf("the answer came after %v: %v", took, err)
				}
				if err == nil {
					time.Sleep(3 * time.Second)
					release(t, lease)
				}
			})
			time.Sleep(110 * time.Millisecond)
		}
		callers.Wait()
		s.set("", none)
	})
}

// Between three blips the store has said all the time that the key is held. That is no outage.
func TestBlipsBetweenRefusalsAreNoOutage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s))
		defer release(t, acquire(t, engine(t, s), "k"))
		for range 3 {
			s.set("", down)
			time.AfterFunc(5*time.Millisecond, func() { s.set("", none) })
			for range 50 {
				if lease, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
					release(t, lease)
					t.Fatalf("beside the holder: %v", err)
				}
				time.Sleep(10 * time.Millisecond)
			}
		}
	})
}

// One of two engines is closed in an outage. What the other has released meanwhile is free when the store is back.
func TestAClosedEngineLeavesTheReleasesOfOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two := engine(t, b), engine(t, b)
		lease := acquire(t, two, "k", core.WithTTL(time.Hour))
		open(t, s, one, down)
		release(t, lease)
		one.Close(t.Context())
		one.Close(t.Context()) // as a deferred one would
		time.Sleep(3 * time.Second)
		s.set("", none)
		release(t, acquire(t, engine(t, s), "k", core.WithWait(10*time.Second)))
	})
}

// The store is back, and could not be told of a lease yet. If it granted the key to another engine of this process, that one would be
// refused here all the same, and the lease lost to nobody.
func TestALeaseThatIsNotWrittenYetIsNotLostToItsOwnProcess(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two := engine(t, b), engine(t, b)
		s.set("", down)
		lease := acquire(t, one, "k")
		wantState(t, one, "", "open")
		s.set("k", moves)
		s.set("", none)
		wantState(t, one, "", "closed")
		s.set("k", none)
		stillBusy(t, two, "k")
		if err := lease.Extend(t.Context(), time.Minute); err != nil {
			t.Error(err)
		}
		release(t, lease)
	})
}

// It takes seconds to write what is held. Another process has taken every other key.
func TestAReleaseOnTheWayBackTellsTheTruth(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := engine(t, fallback.Wrap(s)), engine(t, s.memory)
		leases := make([]*core.Lease, 320)
		for i := range leases {
			leases[i] = acquire(t, locks, fmt.Sprint(i))
		}
		open(t, s, locks, down)
		for i := 0; i < len(leases); i += 2 {
			_ = elsewhere.ForceRelease(t.Context(), leases[i].Key())
			acquire(t, elsewhere, leases[i].Key())
		}
		s.set("", slow)
		wantState(t, locks, "", "half-open")
		time.Sleep(3 * slowness) // the probe takes two trips
		var all sync.WaitGroup
		for i, lease := range leases {
			all.Go(func() {
				err, taken := lease.Release(t.Context()), i%2 == 0
				if info, _ := elsewhere.Inspect(t.Context(), lease.Key()); errors.Is(err, core.ErrLost) != taken || info.Held != taken {
					t.Errorf("taken elsewhere: %v; Release says %v; the key is held: %v", taken, err, info.Held)
				}
			})
		}
		all.Wait()
	})
}

// Its new master does not know it, and says so to two renewals. One of them has taken it anew before the other hears that.
func TestALeaseIsNotLostByAnAnswerFromBeforeItWasWritten(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster()
		locks := engine(t, fallback.Wrap(c))
		c.set("a", down)
		lease := acquire(t, locks, "a1")
		c.mu.Lock()
		c.sharded = func(string) string { return "b" }
		c.mu.Unlock()
		var both sync.WaitGroup
		for _, f := range []fault{slow, none} {
			c.set("b", f)
			both.Go(func() {
				if err := lease.Extend(t.Context(), time.Minute); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		both.Wait()
		release(t, lease)
	})
}

func TestAStoreForShortLocksIsNotBackWhileItIsDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(brief{s}), core.WithTTL(briefTTL))
		open(t, s, locks, down)
		time.Sleep(5 * time.Second)
		if state := states(locks)[""]; state == "closed" {
			t.Errorf("the breaker is %s", state)
		}
		s.set("", none)
		wantState(t, locks, "", "closed")
	})
}

// Everybody waits while what is held is written. That is soon over for many leases and a store that is far away, and comes to an end
// with a store that takes little at a time.
func TestTheWayBackOfManyLeases(t *testing.T) {
	for name, c := range map[string]struct{ trip, each, most time.Duration }{
		"far away":   {trip: 40 * time.Millisecond, most: 500 * time.Millisecond},
		"overloaded": {each: 500 * time.Microsecond, most: 7 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newStore()
				there := &lagging{Backend: s, trip: c.trip, each: c.each, patience: 90 * time.Millisecond}
				locks, elsewhere := engine(t, fallback.Wrap(there), core.WithTTL(time.Hour)), engine(t, s)
				open(t, s, locks, down)
				leases := make([]*core.Lease, 3000)
				for i := range leases {
					leases[i] = acquire(t, locks, fmt.Sprint(i))
				}
				s.set("", none)
				for trips := s.count(); s.count() < trips+64; {
					time.Sleep(time.Millisecond)
				}
				began := time.Now()
				wantState(t, locks, "", "closed")
				if took := time.Since(began); took > c.most {
					t.Errorf("it took %v, want %v at most", took, c.most)
				}
				for _, lease := range leases {
					if _, err := elsewhere.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
						t.Fatalf("another process asks for %s: %v", lease.Key(), err)
					}
					release(t, lease)
				}
			})
		})
	}
}

// The nodes of a RedLock are waited for a quarter of the TTL. A probe that is much shorter than its locks fails where those work.
func TestAFarStoreForShortLocksIsBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(&lagging{Backend: brief{s}, trip: briefTTL / 10, patience: time.Second}), core.WithTTL(briefTTL))
		open(t, s, locks, none)
		wantState(t, locks, "", "closed")
	})
}

// lagging is a store whose grants take two trips, and some time for each that is under way. Like a RedLock it gives up after a quarter
// of the TTL, or its patience.
type lagging struct {
	core.Backend
	trip, each, patience time.Duration
	underWay             atomic.Int64
}

func (l *lagging) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := l.Backend.Acquire(ctx, h)
	if err != nil {
		return grant, err
	}
	takes := 2*l.trip + l.each*time.Duration(l.underWay.Add(1))
	defer l.underWay.Add(-1)
	if time.Sleep(takes); takes > min(h.TTL/4, l.patience) {
		return driver.Grant{}, driver.ErrUnavailable
	}
	return grant, nil
}

// Others can have the key once the store is back, so a lease that it will not have cannot go on.
func TestALeaseThatTheStoreRefusesIsLostWhenItIsBack(t *testing.T) {
	for refusal, ttl := range map[error]time.Duration{core.ErrInvalidOption: time.Hour, core.ErrDenied: briefTTL, core.ErrConflict: briefTTL} {
		bubble(t, func(t *testing.T) {
			s := newStore()
			locks := engine(t, fallback.Wrap(brief{s}, fallback.WithOnDegraded(func(d fallback.Degradation) {
				if d.What == fallback.TakenElsewhere {
					t.Errorf("nobody has taken %s", d.Key)
				}
			})), core.WithTTL(briefTTL))
			open(t, s, locks, down)
			refused, other := acquire(t, locks, "refused", core.WithTTL(ttl)), acquire(t, locks, "other")
			s.set("refused", map[error]fault{core.ErrDenied: denied, core.ErrConflict: misused}[refusal])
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
