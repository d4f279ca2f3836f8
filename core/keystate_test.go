package core_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// away returns a Local that is d away.
func away(d time.Duration) bent {
	return bent{core.Local(), func(string, driver.Hold) error {
		time.Sleep(d)
		return nil
	}}
}

// Readers come and go all the time, so one of them is always on its way back. One who may wait gets in like those who may not.
func TestWaitingReaderGetsInBesideOthers(t *testing.T) {
	locks := newLocks(t, away(time.Millisecond))
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	for range 50 {
		readers.Go(func() {
			for ctx.Err() == nil {
				release(t, acquire(t, locks, "order:42", core.WithShared()))
			}
		})
	}
	time.Sleep(20 * time.Millisecond)
	for range 10 {
		lease := acquire(t, locks, "order:42", core.WithShared(), core.WithWait(time.Second))
		release(t, lease)
	}
}

// A thousand readers wait for a writer. When it has gone they do not come in two by two.
func TestManyComeInAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, away(time.Millisecond))
		writer := acquire(t, locks, "order:42")
		var readers sync.WaitGroup
		for range 1000 {
			readers.Go(func() { release(t, acquire(t, locks, "order:42", core.WithShared(), core.WithWait(time.Minute))) })
		}
		time.Sleep(100 * time.Millisecond)
		release(t, writer)
		began := time.Now()
		readers.Wait()
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("1,000 readers, 1 ms away, took %v", took)
		}
	})
}

// The store hangs under a key in constant use. Nobody has it then, and who waits is told that nothing is known.
func TestAHangUnderABusyKeyIsNoHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		locks := newLocks(t, bent{core.Local(), func(string, driver.Hold) error {
			time.Sleep(time.Millisecond)
			if hangs.Load() {
				time.Sleep(driver.TripLimit)
				return core.ErrUnavailable
			}
			return nil
		}})
		use := func() error {
			lease, err := locks.Acquire(t.Context(), "order:42", core.WithWait(time.Second))
			_ = lease.Release(t.Context())
			return err
		}
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() {
				for !hangs.Load() {
					_ = use()
				}
				if err := use(); !errors.Is(err, core.ErrUnavailable) {
					t.Errorf("got %v", err)
				}
			})
		}
		time.Sleep(time.Second)
		hangs.Store(true)
		all.Wait()
		hangs.Store(false)
	})
}

// Who gives up on a store that hangs is told that it has not answered, whether he gives up by his wait or by his deadline.
func TestADeadlineInAHangTellsOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var back atomic.Bool
		locks := newLocks(t, bent{core.Local(), func(string, driver.Hold) error {
			if back.Load() {
				return nil
			}
			time.Sleep(driver.TripLimit)
			return core.ErrUnavailable
		}})
		for _, wait := range []time.Duration{0, time.Minute} {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			_, err := locks.Acquire(ctx, "order:42", core.WithWait(wait))
			if cancel(); !errors.Is(err, core.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("wait %v: %v", wait, err)
			}
		}
		back.Store(true)
	})
}

// What an outage left to say is no answer to who comes later, and finds the key held.
func TestPastOutageIsNotTheReasonOfALaterWait(t *testing.T) {
	var calls atomic.Int32
	locks := newLocks(t, bent{core.Local(), func(call string, _ driver.Hold) error {
		if call == "acquire" && calls.Add(1) == 1 {
			return core.ErrUnavailable
		}
		return nil
	}})
	lease := acquire(t, locks, "order:42", core.WithWait(time.Second))
	defer release(t, lease)
	_, err := locks.Acquire(context.Background(), "order:42", core.WithWait(10*time.Millisecond))
	wantErr(t, err, core.ErrNotAcquired)
}

func TestLossIsToldToAllWhoReentered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		outer := acquire(t, locks, "order:42", core.WithTTL(20*time.Millisecond), core.WithoutRenewal())
		inner, err := locks.Acquire(outer.Context(), "order:42")
		must(t, err)
		<-outer.Context().Done()
		wantErr(t, inner.Complete(context.Background(), []byte("paid"), time.Minute), core.ErrLost)
		wantErr(t, outer.Release(context.Background()), core.ErrLost)
	})
}

// The lease ran out while the store was away. Its answer is kept from then on, though the store does not have it yet.
func TestLateAnswerIsKeptInThisProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		released := make(chan struct{}, 100)
		locks := newLocks(t, bent{core.Local(), func(call string, _ driver.Hold) error {
			if call != "release" {
				return nil
			}
			released <- struct{}{}
			if full.Load() {
				return core.ErrUnavailable
			}
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithTTL(20*time.Millisecond), core.WithoutRenewal())
		<-lease.Context().Done()
		<-released
		synctest.Wait()
		full.Store(true)
		defer full.Store(false)
		wantErr(t, lease.Complete(context.Background(), []byte("paid"), time.Minute), core.ErrLost)
		_, err := locks.Acquire(context.Background(), "order:42")
		var done *core.NotAcquiredError
		if !errors.As(err, &done) || string(done.Result) != "paid" {
			t.Errorf("got %v, want the answer that was kept", err)
		}
	})
}

// The store gives a lease another minute, and its answer comes after the deadline: the lease has ended by then, and stays so.
func TestLateRenewalRevivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := make(chan struct{})
		locks := newLocks(t, lateExtend{core.Local(), answer})
		lease := acquire(t, locks, "order:42", core.WithTTL(50*time.Millisecond), core.WithoutRenewal())
		extended := make(chan error, 1)
		go func() { extended <- lease.Extend(context.Background(), time.Minute) }()
		<-lease.Context().Done()
		close(answer)
		wantErr(t, <-extended, core.ErrLost)
		wantErr(t, context.Cause(lease.Context()), core.ErrLost)
		wantErr(t, lease.Release(context.Background()), core.ErrLost)
		release(t, acquire(t, locks, "order:42"))
	})
}

// lateExtend is a Backend that extends at once, and says so when it may.
type lateExtend struct {
	core.Backend
	may <-chan struct{}
}

func (b lateExtend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	defer func() { <-b.may }()
	return b.Backend.Extend(ctx, h)
}

// Who has waited for ten minutes has not held the key for as long: an operator would free it under him.
func TestAHoldIsAsOldAsItsGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		one, two := newLocks(t, store), newLocks(t, store)
		first := acquire(t, one, "order:42")
		got := make(chan *core.Lease)
		go func() { got <- acquire(t, two, "order:42", core.WithWait(core.Forever)) }()
		time.Sleep(10 * time.Minute)
		came := time.Now().Add(-10 * time.Minute)
		info, err := one.Inspect(t.Context(), "order:42")
		if err != nil || len(info.Line) != 1 || info.Line[0].Since.Sub(came).Abs() > time.Second {
			t.Errorf("%+v, %v: want one who has waited for 10 minutes", info, err)
		}
		release(t, first)
		second := <-got
		info, err = one.Inspect(t.Context(), "order:42")
		if err != nil || len(info.Holders) != 1 || time.Since(info.Holders[0].Since) > time.Second {
			t.Errorf("%+v, %v: want one who has had it for a moment", info, err)
		}
		release(t, second)
	})
}

// Others wait for a key that is held elsewhere, and give up all the time. One who may not wait is told at once that it is held.
func TestFailFastBesideThoseWhoGiveUp(t *testing.T) {
	store := core.Local()
	held := acquire(t, newLocks(t, store), "order:42")
	defer release(t, held)
	locks := newLocks(t, bent{store, func(string, driver.Hold) error {
		time.Sleep(2 * time.Millisecond)
		return nil
	}})
	var others sync.WaitGroup
	defer others.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	for range 20 {
		others.Go(func() {
			for ctx.Err() == nil {
				short, cancel := context.WithTimeout(ctx, time.Millisecond)
				_, _ = locks.Acquire(short, "order:42", core.WithWait(core.Forever))
				cancel()
			}
		})
	}
	time.Sleep(20 * time.Millisecond)
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_, err := locks.Acquire(limited, "order:42")
	wantErr(t, err, core.ErrNotAcquired)
	if took := time.Since(began); took > 500*time.Millisecond {
		t.Errorf("it took %v", took)
	}
}

// Redis is far away, and a caller gives up. What he has left there is no reason to tell the next one, who gives up as well, that
// somebody has the key.
func TestWhatWasGivenUpIsNoHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, away(50*time.Millisecond))
		for _, patience := range []time.Duration{60, 80, 100, 120} {
			for _, limit := range []time.Duration{40, patience} {
				ctx, cancel := context.WithTimeout(t.Context(), limit*time.Millisecond)
				lease, err := locks.Acquire(ctx, "order:42")
				if errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("after %v ms: %v", int(limit), err)
				}
				cancel()
				_ = lease.Release(t.Context())
			}
			time.Sleep(time.Second)
		}
	})
}

// Another process is at work, and somebody here waits for the same. Who comes with other work under the key is told so at once.
func TestOtherWorkDoesNotWaitBehindOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		lease := acquire(t, newLocks(t, store), "submission:8e03", core.WithFingerprint("three apples"))
		locks := newLocks(t, store, core.WithWait(time.Minute))
		go func() { _, _ = locks.Acquire(t.Context(), "submission:8e03", core.WithFingerprint("three apples")) }()
		time.Sleep(time.Second)
		began := time.Now()
		_, err := locks.Acquire(t.Context(), "submission:8e03", core.WithFingerprint("four apples"))
		wantErr(t, err, core.ErrNotAcquired)
		if took := time.Since(began); took > 0 {
			t.Errorf("it took %v", took)
		}
		must(t, lease.Complete(t.Context(), []byte("thanks"), time.Hour))
	})
}

// Who does not say what the work is waits behind the others of its process, and costs no trip.
func TestWhoBringsNoFingerprintWaitsBehindOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		lease := acquire(t, newLocks(t, store), "order:42")
		var asked atomic.Int32
		locks := newLocks(t, bent{store, func(call string, _ driver.Hold) error {
			if call == "acquire" {
				asked.Add(1)
			}
			return nil
		}}, core.WithWait(time.Minute))
		go func() { release(t, acquire(t, locks, "order:42", core.WithFingerprint("three apples"))) }()
		synctest.Wait()
		asked.Store(0)
		for range 10 {
			go func() { release(t, acquire(t, locks, "order:42")) }()
		}
		synctest.Wait()
		if n := asked.Load(); n != 0 {
			t.Errorf("the store was asked %d times", n)
		}
		release(t, lease)
		time.Sleep(time.Minute)
	})
}

// What came of other work under the key is not for who asks, whether this process or the store remembers it.
func TestNobodyGetsTheResultOfOtherWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		for _, locks := range []*core.Locks{newLocks(t, store), newLocks(t, store)} {
			if lease, err := locks.Acquire(t.Context(), "submission:8e03", core.WithFingerprint("three apples")); err == nil {
				must(t, lease.Complete(t.Context(), []byte("thanks"), time.Hour))
			}
			var busy *core.NotAcquiredError
			_, err := locks.Acquire(t.Context(), "submission:8e03", core.WithFingerprint("four apples"))
			if !errors.As(err, &busy) || !busy.Completed || busy.Result != nil {
				t.Errorf("%v, with the result %q", err, busy.Result)
			}
		}
	})
}

// Work is completed after its lease was lost, and somebody else of the process is at work by then. Who comes is told of him.
func TestALateResultHidesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var away atomic.Bool
		locks := newLocks(t, bent{core.Local(), func(call string, _ driver.Hold) error {
			if call == "release" && away.Load() {
				return core.ErrUnavailable
			}
			return nil
		}})
		late := acquire(t, locks, "order:42", core.WithTTL(time.Second), core.WithoutRenewal())
		time.Sleep(2 * time.Second)
		lease := acquire(t, locks, "order:42")
		away.Store(true)
		wantErr(t, late.Complete(t.Context(), []byte("late"), time.Hour), core.ErrLost)
		var busy *core.NotAcquiredError
		if _, err := locks.Acquire(t.Context(), "order:42"); !errors.As(err, &busy) || busy.Completed {
			t.Errorf("somebody is at work, and who asks is told: %v", err)
		}
		away.Store(false)
		release(t, lease)
	})
}

// Processes that want a key again and again, at once after its release, have it in turns.
func TestWhoHasHadTheKeyLetsOthersGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := away(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		var had [4]int
		var wg sync.WaitGroup
		for i := range had {
			locks := newLocks(t, store)
			wg.Go(func() {
				for ctx.Err() == nil {
					lease := acquire(t, locks, "k", core.WithWait(core.Forever))
					time.Sleep(10 * time.Millisecond)
					release(t, lease)
					had[i]++
				}
			})
		}
		wg.Wait()
		if least, most := slices.Min(had[:]), slices.Max(had[:]); most > least*10/9 {
			t.Errorf("they had it %v times", had)
		}
	})
}

// Permits that come and go faster than Redis answers are not asked for all the time.
func TestPermitsAreAskedForInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		locks := newLocks(t, bent{core.Local(), func(call string, _ driver.Hold) error {
			time.Sleep(2 * time.Millisecond)
			if call == "acquire" {
				asked.Add(1)
			}
			return nil
		}})
		const callers = 400
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				lease := acquire(t, locks, "k", core.WithLimit(50), core.WithWait(core.Forever))
				time.Sleep(time.Duration(50+37*i%100) * time.Millisecond)
				release(t, lease)
			})
		}
		wg.Wait()
		if n := asked.Load(); n > 5*callers {
			t.Errorf("Redis was asked %d times for %d permits", n, callers)
		}
	})
}

// stands has somebody wait for key in the store's line who never asks again.
func stands(t *testing.T, store core.Backend, h driver.Hold) {
	t.Helper()
	h.Owner, h.TTL = driver.NewOwner(), time.Second
	h.Turn = driver.NewTurn(driver.NewOwner()[:16], h)
	_, err := store.Acquire(t.Context(), h)
	wantErr(t, err, core.ErrNotAcquired)
}

// Others are in line, and go first for a moment. A caller who waits for less than that is not refused without having asked.
func TestAShortWaitAsksAllTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		lease := acquire(t, locks, "k")
		stands(t, store, driver.Hold{Key: driver.Key{Name: "k"}})
		release(t, lease)
		release(t, acquire(t, locks, "k", core.WithWait(time.Millisecond)))
	})
}

// The release of a process names one of its own, who has a place in the backend's line. He is served at once.
func TestWhoIsNamedByHisOwnProcessIsServedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		_, err := store.Acquire(t.Context(), driver.Hold{Key: driver.Key{Name: "k"}, Owner: driver.NewOwner(), TTL: time.Second})
		must(t, err)
		served := make(chan time.Time, 1)
		go func() {
			next := acquire(t, locks, "k", core.WithWait(time.Minute))
			served <- time.Now()
			release(t, next)
		}()
		time.Sleep(time.Second)
		lease := acquire(t, locks, "k") // before he looks again
		time.Sleep(10 * time.Millisecond)
		released := time.Now()
		release(t, lease)
		if took := (<-served).Sub(released); took != 0 {
			t.Errorf("after %v", took)
		}
	})
}

// Callers give different limits, as while a new one is deployed. One who wants few beside him keeps nobody out who is content with more.
func TestPermitsWithDifferentLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks, elsewhere := newLocks(t, store), newLocks(t, store)
		for range 5 {
			acquire(t, elsewhere, "k", core.WithLimit(5))
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = locks.Acquire(ctx, "k", core.WithLimit(3), core.WithWait(core.Forever)) }()
		synctest.Wait()
		began := time.Now()
		for range 100 {
			release(t, acquire(t, locks, "k", core.WithLimit(10), core.WithWait(time.Minute)))
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("100 permits that were free took %v", took)
		}
	})
}

// The first lease is released before two that re-entered it. The key is renewed while one of them is within its time, and no longer.
func TestMaxHoldOfOneWhoReenteredEndsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		first := acquire(t, locks, "k")
		ctx := context.WithoutCancel(first.Context())
		short, err := locks.Acquire(ctx, "k", core.WithMaxHold(time.Second))
		must(t, err)
		long, err := locks.Acquire(ctx, "k", core.WithMaxHold(5*time.Minute))
		must(t, err)
		release(t, first)
		for _, lease := range []*core.Lease{short, long} {
			<-lease.Context().Done()
			wantErr(t, context.Cause(lease.Context()), core.ErrMaxHold)
		}
		release(t, acquire(t, locks, "k", core.WithWait(time.Minute)))
	})
}

// One who re-entered hangs beyond his time. When the others have gone, the key ends with its TTL.
func TestAnOverdueLeaseThatIsLeftAloneIsNotRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		first := acquire(t, locks, "k")
		hung, err := locks.Acquire(first.Context(), "k", core.WithMaxHold(time.Second))
		must(t, err)
		<-hung.Context().Done()
		release(t, first)
		release(t, acquire(t, locks, "k", core.WithWait(time.Minute)))
	})
}
