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

// Readers come and go constantly, so a release is always in flight. That does not block a waiter.
func TestShared_WaiterEntersBesideBusyReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, localWithLatency(time.Millisecond))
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
	})
}

// A thousand readers wait for a writer. Afterwards they do not take one round trip each.
func TestShared_WaitersEnterInFewRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, localWithLatency(time.Millisecond))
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
			t.Errorf("1,000 readers, with 1 ms of latency, took %v", took)
		}
	})
}

// The backend hangs while a key is in constant use. Nobody holds it then, so it is not busy.
func TestWait_HangUnderABusyKeyIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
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

func TestAcquire_DeadlineInAHangIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var recovered atomic.Bool
		locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
			if recovered.Load() {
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
		recovered.Store(true)
	})
}

func TestWait_IgnoresAPastOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "acquire" && calls.Add(1) == 1 {
				return core.ErrUnavailable
			}
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithWait(time.Second))
		defer release(t, lease)
		_, err := locks.Acquire(context.Background(), "order:42", core.WithWait(10*time.Millisecond))
		wantErr(t, err, core.ErrNotAcquired)
	})
}

func TestLoss_EndsReentrantLeases(t *testing.T) {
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

// The lease has expired and the backend is unavailable. Local callers get the result anyway.
func TestComplete_AfterLossIsKnownLocally(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		released := make(chan struct{}, 100)
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call != "release" {
				return nil
			}
			released <- struct{}{}
			if down.Load() {
				return core.ErrUnavailable
			}
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithTTL(20*time.Millisecond), core.WithoutRenewal())
		<-lease.Context().Done()
		<-released
		synctest.Wait()
		down.Store(true)
		defer down.Store(false)
		wantErr(t, lease.Complete(context.Background(), []byte("paid"), time.Minute), core.ErrLost)
		_, err := locks.Acquire(context.Background(), "order:42")
		var done *core.NotAcquiredError
		if !errors.As(err, &done) || string(done.Result) != "paid" {
			t.Errorf("got %v, want the stored result", err)
		}
	})
}

// The backend extends the lease, but its reply arrives after the deadline.
func TestExtend_LateReplyRevivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reply := make(chan struct{})
		locks := newLocks(t, lateExtendBackend{core.Local(), reply})
		lease := acquire(t, locks, "order:42", core.WithTTL(50*time.Millisecond), core.WithoutRenewal())
		extended := make(chan error, 1)
		go func() { extended <- lease.Extend(context.Background(), time.Minute) }()
		<-lease.Context().Done()
		close(reply)
		wantErr(t, <-extended, core.ErrLost)
		wantErr(t, context.Cause(lease.Context()), core.ErrLost)
		wantErr(t, lease.Release(context.Background()), core.ErrLost)
		release(t, acquire(t, locks, "order:42"))
	})
}

// lateExtendBackend is a Backend that extends at once, but replies only when reply is closed.
type lateExtendBackend struct {
	core.Backend
	reply <-chan struct{}
}

func (b lateExtendBackend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	defer func() { <-b.reply }()
	return b.Backend.Extend(ctx, h)
}

// Counting the wait would make a new holder look stuck, and an operator might force it out.
func TestInspect_AgeExcludesTheWait(t *testing.T) {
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
			t.Errorf("%+v, %v: want a waiter of 10 minutes", info, err)
		}
		release(t, first)
		second := <-got
		info, err = one.Inspect(t.Context(), "order:42")
		if err != nil || len(info.Holders) != 1 || time.Since(info.Holders[0].Since) > time.Second {
			t.Errorf("%+v, %v: want a new holder", info, err)
		}
		release(t, second)
	})
}

// Other callers keep abandoning their attempts, so rollbacks are always pending.
func TestAcquire_FailsFastAmongAbandonedWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		held := acquire(t, newLocks(t, store), "order:42")
		defer release(t, held)
		locks := newLocks(t, withLatency(store, 2*time.Millisecond))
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
	})
}

// With a slow backend, one caller's abandoned attempt must not make the key look busy to the next.
func TestAcquire_AbandonedAttemptIsNoHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, localWithLatency(50*time.Millisecond))
		for _, timeout := range []time.Duration{60, 80, 100, 120} {
			for _, limit := range []time.Duration{40, timeout} {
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

func TestFingerprint_MismatchSkipsTheQueue(t *testing.T) {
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

func TestFingerprint_NoneQueuesWithoutACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		lease := acquire(t, newLocks(t, store), "order:42")
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{store, func(call string, _ driver.Hold) error {
			if call == "acquire" {
				attempts.Add(1)
			}
			return nil
		}}, core.WithWait(time.Minute))
		go func() { release(t, acquire(t, locks, "order:42", core.WithFingerprint("three apples"))) }()
		synctest.Wait()
		attempts.Store(0)
		for range 10 {
			go func() { release(t, acquire(t, locks, "order:42")) }()
		}
		synctest.Wait()
		if n := attempts.Load(); n != 0 {
			t.Errorf("the backend was called %d times", n)
		}
		release(t, lease)
		time.Sleep(time.Minute)
	})
}

func TestFingerprint_MismatchGetsNoResult(t *testing.T) {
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

func TestComplete_AfterLossDoesNotHideTheNewHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "release" && down.Load() {
				return core.ErrUnavailable
			}
			return nil
		}})
		late := acquire(t, locks, "order:42", core.WithTTL(time.Second), core.WithoutRenewal())
		time.Sleep(2 * time.Second)
		lease := acquire(t, locks, "order:42")
		down.Store(true)
		wantErr(t, late.Complete(t.Context(), []byte("late"), time.Hour), core.ErrLost)
		var busy *core.NotAcquiredError
		if _, err := locks.Acquire(t.Context(), "order:42"); !errors.As(err, &busy) || busy.Completed {
			t.Errorf("got %v, want a held key", err)
		}
		down.Store(false)
		release(t, lease)
	})
}

// Processes that ask again right after each release take turns.
func TestRelease_YieldsToOtherProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := localWithLatency(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		var turns [4]int
		var wg sync.WaitGroup
		for i := range turns {
			locks := newLocks(t, store)
			wg.Go(func() {
				for ctx.Err() == nil {
					lease := acquire(t, locks, "k", core.WithWait(core.Forever))
					time.Sleep(10 * time.Millisecond)
					release(t, lease)
					turns[i]++
				}
			})
		}
		wg.Wait()
		if least, most := slices.Min(turns[:]), slices.Max(turns[:]); most > least*10/9 {
			t.Errorf("the processes held the key %v times", turns)
		}
	})
}

// Permits are returned faster than the backend replies. That must not cause constant retries.
func TestLimit_MakesFewAttemptsPerPermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			time.Sleep(2 * time.Millisecond)
			if call == "acquire" {
				attempts.Add(1)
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
		if n := attempts.Load(); n > 5*callers {
			t.Errorf("%d attempts were made for %d permits", n, callers)
		}
	})
}

// enqueueDeadWaiter adds a waiter to the backend's queue that never attempts again.
func enqueueDeadWaiter(t *testing.T, store core.Backend, h driver.Hold) {
	t.Helper()
	h.Owner, h.TTL = driver.NewOwner(), time.Second
	h.Turn = driver.NewTurn(driver.NewOwner()[:16], h)
	_, err := store.Acquire(t.Context(), h)
	wantErr(t, err, core.ErrNotAcquired)
}

func TestWait_ShorterThanTheYieldStillAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		lease := acquire(t, locks, "k")
		enqueueDeadWaiter(t, store, driver.Hold{Key: driver.Key{Name: "k"}})
		release(t, lease)
		release(t, acquire(t, locks, "k", core.WithWait(time.Millisecond)))
	})
}

// The backend reports a waiter, but its wake-up names one of this process.
func TestRelease_DoesNotYieldToALocalWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 500 * time.Millisecond // shorter than any poll interval
		store := core.Local()
		locks := newLocks(t, store)
		_, err := store.Acquire(t.Context(), driver.Hold{Key: driver.Key{Name: "k"}, Owner: driver.NewOwner(), TTL: ttl})
		must(t, err)
		served := make(chan time.Time, 1)
		go func() {
			next := acquire(t, locks, "k", core.WithWait(time.Minute))
			served <- time.Now()
			release(t, next)
		}()
		time.Sleep(ttl)
		lease := acquire(t, locks, "k") // before the waiter polls
		time.Sleep(10 * time.Millisecond)
		released := time.Now()
		release(t, lease)
		if took := (<-served).Sub(released); took != 0 {
			t.Errorf("after %v", took)
		}
	})
}

// Callers use different limits, as they do during a deployment.
func TestLimit_SmallerLimitBlocksNobody(t *testing.T) {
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

// The first lease is released before two reentrant ones. Renewal lasts while either has time left.
func TestMaxHold_OfAReentrantLeaseEndsNoOther(t *testing.T) {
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

// A reentrant lease hangs past its limit. Once the others are released, the key expires.
func TestMaxHold_LastOverdueLeaseIsNotRenewed(t *testing.T) {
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
