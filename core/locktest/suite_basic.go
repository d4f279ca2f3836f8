package locktest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core"
)

// basicCases test exclusive locks.
var basicCases = []testCase{
	{"ExcludesOthers", testExcludesOthers},
	{"ReleaseFreesOnce", testReleaseFreesOnce},
	{"ReleaseWithCancelledContext", testReleaseWithCancelledContext},
	{"Expiry", testExpiry},
	{"ReleaseAfterExpiry", testReleaseAfterExpiry},
	{"Renewal", testRenewal},
	{"Extend", testExtend},
	{"ExtendAfterRelease", testExtendAfterRelease},
	{"WaiterWakesOnRelease", testWaiterWakesOnRelease},
	{"WaiterTakesExpiredKey", testWaiterTakesExpiredKey},
	{"WaitLongerThanTTL", testWaitLongerThanTTL},
	{"DeadlineEndsWait", testDeadlineEndsWait},
	{"CancelLeavesNothing", testCancelLeavesNothing},
	{"FencesGrow", testFencesGrow},
	{"Reentrancy", testReentrancy},
	{"ReentrancyAfterLoss", testReentrancyAfterLoss},
	{"Cooldown", testCooldown},
	{"ExclusionUnderContention", testExclusionUnderContention},
	{"ArbitraryKeys", testArbitraryKeys},
	{"KeysLikeInternalNames", testKeysLikeInternalNames},
	{"Close", testClose},
	{"ForceRelease", testForceRelease},
	{"InvalidOptions", testInvalidOptions},
}

func testExcludesOthers(f *fixture) {
	one, two := f.engine(core.WithTTL(20*time.Second)), f.engine()
	lease := f.acquire(one, "k")
	for _, l := range []*core.Locks{one, two} {
		busy := f.wantBusy(l, "k")
		if busy.Key != "k" || busy.RetryAfter <= 0 || busy.RetryAfter > 20*time.Second || busy.Completed {
			f.Errorf("refusal is %+v, want key k, at most 20 s to wait", busy)
		}
	}

	other := f.acquire(two, "other")
	if lease.Remaining() <= 0 || lease.Remaining() > 20*time.Second || time.Until(lease.Deadline()) > 20*time.Second {
		f.Errorf("Remaining is %v and Deadline is in %v, want both within the TTL of 20 s", lease.Remaining(), time.Until(lease.Deadline()))
	}

	f.release(other)
	f.release(lease)
}

func testReleaseFreesOnce(f *fixture) {
	one, two := f.engine(), f.engine()
	lease := f.acquire(one, "k")
	ctx := lease.Context()
	f.release(lease)
	f.want(context.Cause(ctx), core.ErrReleased)
	f.want(lease.Release(f.Context()), core.ErrNotHeld)
	next := f.acquire(two, "k")
	f.want(lease.Release(f.Context()), core.ErrNotHeld)
	f.wantBusy(one, "k")
	f.release(next)
}

func testReleaseWithCancelledContext(f *fixture) {
	one, two := f.engine(), f.engine()
	ctx, cancel := context.WithCancel(f.Context())
	lease, err := one.Acquire(ctx, "k")
	if err != nil {
		f.Fatal(err)
	}

	cancel()
	if err := lease.Release(ctx); err != nil {
		f.Fatalf("release under a dead context: %v", err)
	}

	f.release(f.acquire(two, "k"))
}

// shortTTL is the TTL of a lease that is meant to expire. A RedLock waits a quarter of it for its
// nodes, which must be enough on a busy machine.
const shortTTL = 600 * time.Millisecond

func testExpiry(f *fixture) {
	one := f.engine()
	lease := f.acquire(one, "k", core.WithTTL(shortTTL), core.WithoutRenewal())
	f.wantEnded(lease, core.ErrLost)
	if lease.Remaining() != 0 {
		f.Errorf("Remaining is %v after the loss, want 0", lease.Remaining())
	}

	f.want(lease.Extend(f.Context(), time.Second), core.ErrLost)
	f.want(lease.Release(f.Context()), core.ErrLost)
	f.release(f.acquire(one, "k", core.WithWait(5*time.Second)))
}

func testReleaseAfterExpiry(f *fixture) {
	one, two := f.engine(), f.engine()
	first := f.acquire(one, "k", core.WithTTL(shortTTL), core.WithoutRenewal())
	second := f.acquire(two, "k", core.WithWait(10*time.Second))
	err := first.Release(f.Context())
	if !errors.Is(err, core.ErrLost) && !errors.Is(err, core.ErrNotHeld) {
		f.Fatalf("Release of an expired lease returned %v, want ErrLost or ErrNotHeld", err)
	}

	f.wantBusy(one, "k")
	f.release(second)
}

func testRenewal(f *fixture) {
	one, two := f.engine(), f.engine()
	ttl := time.Second // long enough for a busy machine to renew in time
	lease := f.acquire(one, "k", core.WithTTL(ttl))
	inner, err := one.Acquire(lease.Context(), "k", core.WithoutRenewal())
	if err != nil {
		f.Fatal(err)
	}

	f.release(inner) // this must not stop the outer lease's renewal
	for end := time.Now().Add(2 * ttl); time.Now().Before(end); {
		f.wantBusy(two, "k")
		if lease.Remaining() <= 0 {
			f.Fatalf("the lease ended with %v, want it renewed beyond its TTL", context.Cause(lease.Context()))
		}
		time.Sleep(ttl / 20)
	}

	f.release(lease)
}

func testExtend(f *fixture) {
	one := f.engine()
	lease := f.acquire(one, "k", core.WithTTL(2*time.Second), core.WithoutRenewal())
	if err := lease.Extend(f.Context(), time.Minute); err != nil {
		f.Fatal(err)
	}
	if r := lease.Remaining(); r < 50*time.Second || r > time.Minute {
		f.Errorf("Remaining is %v after an extension to 1 min, want 50 s to 1 min", r)
	}
	if err := lease.Extend(f.Context(), time.Second); err != nil {
		f.Fatal(err)
	}
	if r := lease.Remaining(); r < 50*time.Second {
		f.Errorf("an extension to 1 s shortened the lease to %v, want at least 50 s left", r)
	}

	f.want(lease.Extend(f.Context(), time.Millisecond), core.ErrInvalidOption)
	f.release(lease)
}

func testExtendAfterRelease(f *fixture) {
	one, two := f.engine(), f.engine()
	lease := f.acquire(one, "k")
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if err := lease.Extend(f.Context(), time.Minute); err != nil && !errors.Is(err, core.ErrNotHeld) &&
				!errors.Is(err, core.ErrLost) {
				f.Errorf("Extend during Release returned %v, want nil, ErrNotHeld or ErrLost", err)
			}
		})
	}

	f.release(lease)
	wg.Wait()
	f.want(lease.Extend(f.Context(), time.Minute), core.ErrNotHeld)
	f.release(f.acquire(two, "k"))
}

func testWaiterWakesOnRelease(f *fixture) {
	one, two := f.engine(core.WithTTL(30*time.Second)), f.engine()
	for range 5 {
		lease := f.acquire(one, "k")
		got := make(chan *core.Lease)
		go func() {
			next, err := two.Acquire(f.Context(), "k", core.WithWait(20*time.Second))
			if err != nil {
				f.Errorf("the waiter got %v, want the released lock", err)
			}
			got <- next
		}()
		time.Sleep(30 * time.Millisecond) // the test holds whether or not it waits by now
		start := time.Now()
		f.release(lease)
		f.release(<-got)
		if took := time.Since(start); took > 5*time.Second {
			f.Errorf("the waiter got the lock %v after the release, want at most 5 s", took)
		}
	}
}

func testWaiterTakesExpiredKey(f *fixture) {
	one, two := f.engine(), f.engine()
	expired := f.acquire(one, "k", core.WithTTL(shortTTL), core.WithoutRenewal())
	next := f.acquire(two, "k", core.WithWait(10*time.Second))
	if next.Fence() != 0 && next.Fence() <= expired.Fence() {
		f.Errorf("the fencing token is %d, want more than the previous holder's %d", next.Fence(), expired.Fence())
	}

	f.release(next)
	expired.Release(f.Context())
}

func testWaitLongerThanTTL(f *fixture) {
	one, two := f.engine(), f.engine()
	lease := f.acquire(one, "k")
	time.AfterFunc(time.Second, func() { lease.Release(context.Background()) })
	f.release(f.acquire(two, "k", core.WithTTL(shortTTL), core.WithWait(10*time.Second)))
}

func testDeadlineEndsWait(f *fixture) {
	one, two := f.engine(), f.engine()
	lease := f.acquire(one, "k")
	for _, l := range []*core.Locks{one, two} {
		ctx, cancel := context.WithTimeout(f.Context(), 300*time.Millisecond)
		_, err := l.Acquire(ctx, "k", core.WithWait(core.Forever))
		f.want(err, core.ErrNotAcquired)
		f.want(err, context.DeadlineExceeded)
		cancel()
		start := time.Now()
		_, err = l.Acquire(f.Context(), "k", core.WithWait(100*time.Millisecond))
		f.want(err, core.ErrNotAcquired)
		if errors.Is(err, context.DeadlineExceeded) {
			f.Errorf("an expired wait returned %v, want an error that does not match context.DeadlineExceeded", err)
		}
		if took := time.Since(start); took < 100*time.Millisecond {
			f.Errorf("a wait for a held key ended after %v, want at least its 100 ms", took)
		}
	}

	f.release(lease)
}

func testCancelLeavesNothing(f *fixture) {
	one, two := f.engine(), f.engine()
	for i := range 100 {
		ctx, cancel := context.WithCancel(f.Context())
		time.AfterFunc(time.Duration(i*10)*time.Microsecond, cancel)
		lease, err := one.Acquire(ctx, "k", core.WithWait(time.Second))
		switch {
		case err == nil:
			lease.Release(ctx)
		case !errors.Is(err, context.Canceled):
			f.Fatalf("a canceled Acquire returned %v, want a lease or context.Canceled", err)
		}
		cancel()
	}

	f.release(f.acquire(two, "k", core.WithWait(5*time.Second)))
}

func testFencesGrow(f *fixture) {
	one, two := f.engine(), f.engine()
	var last int64
	for i := range 200 {
		l := one
		if i%3 == 0 {
			l = two
		}
		lease := f.acquire(l, "k", core.WithWait(5*time.Second))
		if lease.Fence() == 0 {
			f.release(lease)
			f.Skip("this backend has no fencing tokens")
		}
		if lease.Fence() <= last {
			f.Fatalf("the fencing token is %d, want more than the previous holder's %d", lease.Fence(), last)
		}
		last = lease.Fence()
		f.release(lease)
	}
}

func testReentrancy(f *fixture) {
	one, two := f.engine(), f.engine()
	outer := f.acquire(one, "k", core.WithTTL(10*time.Second))
	inner, err := one.Acquire(outer.Context(), "k", core.WithoutRenewal(), core.WithTTL(time.Second))
	if err != nil {
		f.Fatalf("reentrant acquire: %v", err)
	}
	if inner.Fence() != outer.Fence() {
		f.Errorf("the reentrant lease has the fencing token %d, want the outer lease's %d", inner.Fence(), outer.Fence())
	}
	if lease, ok := core.FromContext(inner.Context()); !ok || lease != inner {
		f.Error("FromContext does not find the innermost lease")
	}

	f.release(inner)
	if err := context.Cause(outer.Context()); err != nil || outer.Remaining() < 2*time.Second {
		f.Fatalf("after the inner release the outer lease has %v left and the cause %v, want at least 2 s and no cause",
			outer.Remaining(), err)
	}

	f.wantBusy(two, "k")
	again, err := one.Acquire(outer.Context(), "k")
	if err != nil {
		f.Fatalf("second reentrant acquire: %v", err)
	}

	f.release(outer)
	f.wantBusy(two, "k")
	f.release(again)
	f.release(f.acquire(two, "k"))
}

func testReentrancyAfterLoss(f *fixture) {
	one := f.engine()
	outer := f.acquire(one, "k", core.WithTTL(shortTTL), core.WithoutRenewal())
	ctx := context.WithoutCancel(outer.Context())
	f.wantEnded(outer, core.ErrLost)
	_, err := one.Acquire(ctx, "k")
	f.want(err, core.ErrLost)
	outer.Release(f.Context())
}

func testCooldown(f *fixture) {
	one, two := f.engine(), f.engine()
	if err := f.acquire(one, "k").ReleaseAfter(f.Context(), time.Second); err != nil {
		f.Fatal(err)
	}

	for _, l := range []*core.Locks{one, two} {
		busy := f.wantBusy(l, "k", core.WithWait(10*time.Second))
		if !busy.Completed || busy.RetryAfter <= 0 || busy.RetryAfter > time.Second {
			f.Errorf("refusal is %+v, want completed with at most 1 s left", busy)
		}
	}

	f.eventually("the cooldown ends", func() bool {
		lease, err := two.Acquire(f.Context(), "k")
		return err == nil && lease.Release(f.Context()) == nil
	})
}

func testExclusionUnderContention(f *fixture) {
	engines := []*core.Locks{f.engine(), f.engine()}
	const goroutines, rounds = 12, 15
	var inside, overlaps atomic.Int64
	count := 0
	var last int64
	var wg sync.WaitGroup
	for i := range goroutines {
		wg.Go(func() {
			for range rounds {
				lease, err := engines[i%2].Acquire(f.Context(), "k", core.WithWait(time.Minute))
				if err != nil {
					f.Errorf("acquire under contention: %v", err)
					return
				}
				if inside.Add(1) != 1 {
					overlaps.Add(1)
				}
				count++
				if fence := lease.Fence(); fence != 0 && fence <= last {
					f.Errorf("the fencing token is %d, want more than the previous holder's %d", fence, last)
				} else {
					last = fence
				}
				inside.Add(-1)
				if err := lease.Release(f.Context()); err != nil {
					f.Errorf("release under contention: %v", err)
				}
			}
		})
	}

	wg.Wait()
	if overlaps.Load() > 0 || count != goroutines*rounds {
		f.Errorf("the lock had several holders %d times and protected %d increments, want 0 times and %d increments",
			overlaps.Load(), count, goroutines*rounds)
	}
}

func testArbitraryKeys(f *fixture) {
	one, two := f.engine(core.WithPrefix("p:")), f.engine(core.WithPrefix("p:"))
	if _, err := one.Acquire(f.Context(), ""); !errors.Is(err, core.ErrInvalidKey) {
		f.Errorf("the empty key: %v, want ErrInvalidKey", err)
	}

	keys := []string{"}x", "{a}", "{}", "{}x}", "{", "}", "{a", "a}{b}", strings.Repeat("k", 2048),
		strings.Repeat("k", 2049), "a\r\nb", "a\x00b", "\xff\xfe", " ", "latchkit~x"}
	for _, key := range keys {
		lease := f.acquire(one, key)
		if lease.Key() != key {
			f.Errorf("the lease has the key %q, want %q", lease.Key(), key)
		}
		f.wantBusy(two, key)
		got := make(chan error)
		go func() {
			next, err := two.Acquire(f.Context(), key, core.WithWait(20*time.Second))
			if err == nil {
				err = next.Release(f.Context())
			}
			got <- err
		}()
		time.Sleep(5 * time.Millisecond)
		f.release(lease)
		if err := <-got; err != nil {
			f.Errorf("waiting for %q: %v", key, err)
		}
	}
}

func testKeysLikeInternalNames(f *fixture) {
	one, two := f.engine(), f.engine()
	for name, opts := range f.supportedModes() {
		lease := f.acquire(one, "k", opts...)
		done := make(chan error)
		go func() { // a waiter, so that the internal keys exist
			next, err := two.Acquire(f.Context(), "k", append(opts, core.WithWait(20*time.Second))...)
			if err == nil {
				err = next.Release(f.Context())
			}
			done <- err
		}()
		time.Sleep(5 * time.Millisecond) // the test holds whether or not they exist by now
		for _, key := range []string{"latchkit~wait:{k}", "latchkit~hold:{k}", "latchkit~line:{k}", "latchkit~fence", "latchkit~key:k"} {
			other := f.acquire(two, key, opts...)
			if name == "exclusive" {
				f.wantBusy(one, key)
			}
			f.release(other)
		}
		if name != "shared" && name != "limited" {
			f.wantBusy(two, "k", opts...)
		}
		f.release(lease)
		if err := <-done; err != nil {
			f.Errorf("%s: the waiter failed to take and release the freed lock: %v", name, err)
		}
	}
}

func testClose(f *fixture) {
	one, err := core.New(f.backend)
	if err != nil {
		f.Fatal(err)
	}

	two := f.engine()
	var leases []*core.Lease
	for i := range 3 {
		leases = append(leases, f.acquire(one, fmt.Sprint("k", i)))
	}

	ctx, cancel := context.WithTimeout(f.Context(), 300*time.Millisecond)
	defer cancel()
	closed := make(chan error)
	go func() { closed <- one.Close(ctx) }()
	for _, lease := range leases {
		f.wantEnded(lease, core.ErrClosed)
	}
	if _, err := one.Acquire(f.Context(), "k"); !errors.Is(err, core.ErrClosed) {
		f.Errorf("Acquire on a closed engine returned %v, want ErrClosed", err)
	}

	f.wantBusy(two, "k1")
	f.release(leases[0])
	f.want(<-closed, context.DeadlineExceeded)
	for i := range leases {
		f.release(f.acquire(two, fmt.Sprint("k", i)))
	}

	f.want(leases[1].Release(f.Context()), core.ErrLost)
}

func testForceRelease(f *fixture) {
	if _, err := f.engine().Inspect(f.Context(), "k"); errors.Is(err, core.ErrInvalidOption) {
		f.Skipf("not supported: %v", err)
	}

	const ttl = 6 * time.Second
	one, two := f.engine(core.WithTTL(ttl)), f.engine()
	lease := f.acquire(one, "k")
	if err := two.ForceRelease(f.Context(), "k"); err != nil {
		f.Fatal(err)
	}

	start := time.Now()
	f.wantEnded(lease, core.ErrLost)
	if took := time.Since(start); took > ttl/3+2*time.Second {
		f.Errorf("the holder was notified after %v, want at most the renewal interval of %v plus 2 s", took, ttl/3)
	}

	next := f.acquire(two, "k")
	if next.Fence() != 0 && next.Fence() <= lease.Fence() {
		f.Errorf("the fencing token is %d, want more than the previous holder's %d", next.Fence(), lease.Fence())
	}

	f.want(lease.Release(f.Context()), core.ErrLost)
	f.wantBusy(one, "k")
	f.release(next)
	if info, err := one.Inspect(f.Context(), "k"); err != nil || info.Held {
		f.Errorf("Inspect of a free key returned %+v, %v; want it not held", info, err)
	}
	if err := one.ForceRelease(f.Context(), "never"); err != nil && !errors.Is(err, core.ErrUnavailable) {
		f.Errorf("ForceRelease of a free key returned %v, want nil or ErrUnavailable", err)
	}
}

func testInvalidOptions(f *fixture) {
	locks := f.engine()
	for what, opts := range map[string][]core.Option{
		"a zero TTL":              {core.WithTTL(0)},
		"a TTL of 292 years":      {core.WithTTL(core.Forever)},
		"a negative wait":         {core.WithWait(-1)},
		"a zero limit":            {core.WithLimit(0)},
		"shared with a limit":     {core.WithShared(), core.WithLimit(2)},
		"a negative maximum hold": {core.WithMaxHold(-time.Second)},
		"an overlong label":       {core.WithLabel(strings.Repeat("label", 100))},
		"a zero replica timeout":  {core.WithReplicas(1, 0)},
	} {
		if _, err := core.New(f.backend, opts...); !errors.Is(err, core.ErrInvalidOption) {
			f.Errorf("%s: New returned %v, want ErrInvalidOption", what, err)
		}
		if _, err := locks.Acquire(f.Context(), "k", opts...); !errors.Is(err, core.ErrInvalidOption) {
			f.Errorf("%s: Acquire returned %v, want ErrInvalidOption", what, err)
		}
	}

	lease := f.acquire(locks, "k")
	for _, keep := range []time.Duration{-1, 32 * 24 * time.Hour} {
		f.want(lease.ReleaseAfter(f.Context(), keep), core.ErrInvalidOption)
	}

	f.want(lease.Complete(f.Context(), []byte("result"), time.Second), core.ErrInvalidOption)
	f.release(lease) // it is still held
}
