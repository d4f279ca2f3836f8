package locktest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core"
)

// featureCases test the features that apply to every lock mode.
var featureCases = []testCase{
	{"UnsupportedModeNamesReason", testUnsupportedModeNamesReason},
	{"MaxHold", testMaxHold},
	{"CooldownInEveryMode", testCooldownInEveryMode},
	{"Inspect", testInspect},
	{"ForceReleaseInEveryMode", testForceReleaseInEveryMode},
	{"AcquireAllOrNone", testAcquireAllOrNone},
	{"AcquireAllLosesAll", testAcquireAllLosesAll},
	{"LeaderElection", testLeaderElection},
	{"OwnerToken", testOwnerToken},
}

func testUnsupportedModeNamesReason(f *fixture) {
	supported := f.supportedModes()
	if _, ok := supported["exclusive"]; !ok {
		f.Error("the backend rejects exclusive locks, want every backend to support them")
	}

	for name, opts := range lockModes {
		if _, ok := supported[name]; ok {
			continue
		}
		_, err := f.engine().Acquire(f.Context(), "k", opts...)
		f.want(err, core.ErrInvalidOption)
		if _, reason, _ := strings.Cut(err.Error(), core.ErrInvalidOption.Error()+": "); len(reason) < 20 {
			f.Errorf("%s: the error is %q, want a reason of at least 20 bytes after ErrInvalidOption", name, err)
		}
	}
}

func testMaxHold(f *fixture) {
	one, two := f.engine(), f.engine()
	lease := f.acquire(one, "k", core.WithMaxHold(100*time.Millisecond))
	f.wantEnded(lease, core.ErrMaxHold)
	f.wantBusy(two, "k")
	f.release(lease)
	f.release(f.acquire(two, "k"))

	for name, opts := range f.supportedModes() { // one that is never released ends with its TTL
		lease := f.acquire(one, name, append(opts, core.WithMaxHold(10*time.Millisecond), core.WithTTL(600*time.Millisecond))...)
		f.release(f.acquire(two, name, core.WithWait(10*time.Second)))
		f.want(lease.Release(f.Context()), core.ErrLost)
	}
}

func testCooldownInEveryMode(f *fixture) {
	one, two := f.engine(), f.engine()
	supported := f.supportedModes()
	canInspect, _ := f.probeInspect()
	for name, opts := range supported {
		const cooldown = 2 * time.Second
		lease := f.acquire(one, name, append(opts, core.WithLabel("done"))...)
		if err := lease.ReleaseAfter(f.Context(), cooldown); err != nil {
			f.Fatal(err)
		}
		for other, theirs := range supported {
			busy := f.wantBusy(two, name, append(theirs, core.WithWait(time.Minute))...)
			if !busy.Completed || busy.RetryAfter <= 0 || busy.RetryAfter > cooldown {
				f.Errorf("%s after %s: refusal is %+v, want completed with at most %v left", other, name, busy, cooldown)
			}
		}
		if !canInspect {
			continue
		}
		info, err := two.Inspect(f.Context(), name)
		if err != nil || info.Held || !info.Completed || len(info.Holders) != 1 || info.Holders[0].Label != "done" ||
			info.Holders[0].Remaining <= 0 || info.Holders[0].Remaining > cooldown {
			f.Errorf(`Inspect in the cooldown of %s returned %+v, %v; want it completed and not held, `+
				`with one holder that has the label "done" and at most %v left`, name, info, err, cooldown)
		}
	}

	for name := range supported {
		f.eventually("the cooldown ends", func() bool { return f.isFree(two, name) })
	}
}

func testInspect(f *fixture) {
	countsWaiters := f.requireInspect()
	const ttl = 20 * time.Second
	one, two := f.engine(core.WithTTL(ttl)), f.engine()

	before := time.Now()
	for name, opts := range f.supportedModes() {
		want := map[string]core.Kind{"shared": core.Shared, "limited": core.Limited}[name]
		labels := []string{"first"}
		if want != core.Exclusive {
			labels = append(labels, "sec:ond, with ; and all")
		}
		var leases []*core.Lease
		fences := map[string]int64{}
		for _, label := range labels {
			lease := f.acquire(one, name, append(opts, core.WithLabel(label))...)
			leases = append(leases, lease)
			fences[label] = lease.Fence()
		}
		for _, locks := range []*core.Locks{one, two} {
			info, err := locks.Inspect(f.Context(), name)
			if err != nil || info.Key != name || info.Backend != f.backend.Name() || !info.Held || info.Completed || info.Foreign ||
				info.Kind != want || len(info.Holders) != len(labels) || info.Waiters > 0 {
				f.Fatalf("Inspect of %q returned %+v, %v; want that key, the backend %q, the kind %v and %d holders, "+
					"held, not completed or foreign, and without waiters", name, info, err, f.backend.Name(), want, len(labels))
			}
			for _, h := range info.Holders {
				if !slices.Contains(labels, h.Label) || h.Fence != 0 && h.Fence != fences[h.Label] || h.Remaining <= 0 || h.Remaining > ttl ||
					h.Since.Before(before.Add(-time.Minute)) || h.Since.After(time.Now().Add(time.Minute)) || h.Count != 1 ||
					h.Here != (locks == one) {
					f.Errorf("a holder of %s is %+v; want a label and its fencing token (or 0) from %v, at most %v left, "+
						"Since within a minute of now, Count 1 and Here %v", name, h, fences, ttl, locks == one)
				}
			}
		}
		for _, lease := range leases {
			f.release(lease)
		}
		if info, err := two.Inspect(f.Context(), name); err != nil || info.Held || len(info.Holders) > 0 {
			f.Errorf("Inspect of the released key %q returned %+v, %v; want it not held and without holders", name, info, err)
		}
	}

	if !countsWaiters {
		return
	}

	lease := f.acquire(one, "k")
	got := f.acquireAsync(f.engine(core.WithLabel("waits: for, it")), core.WithWait(20*time.Second))
	f.awaitWaiters(two, 1)
	info, err := two.Inspect(f.Context(), "k")
	if err != nil || len(info.Line) != 1 || info.Line[0].Label != "waits: for, it" || time.Since(info.Line[0].Since).Abs() > time.Minute {
		f.Errorf(`Inspect returned %+v, %v; want one waiter in Line, with the label "waits: for, it" and Since within a minute of now`,
			info, err)
	}

	f.release(lease)
	f.release(f.awaitLease(5*time.Second, got))
}

func testForceReleaseInEveryMode(f *fixture) {
	countsWaiters := f.requireInspect()
	one, two := f.engine(core.WithTTL(time.Second)), f.engine()
	for name, opts := range f.supportedModes() {
		lease := f.acquire(one, "k", opts...)
		got := f.acquireAsync(two, core.WithWait(20*time.Second))
		if countsWaiters { // the test also holds if the waiter arrives after the force
			f.awaitWaiters(two, 1)
		}
		if err := two.ForceRelease(f.Context(), "k"); err != nil {
			f.Fatal(err)
		}
		next := f.awaitLease(5*time.Second, got)
		f.wantEnded(lease, core.ErrLost)
		f.want(lease.Release(f.Context()), core.ErrLost)
		if next.Fence() != 0 && next.Fence() <= lease.Fence() {
			f.Errorf("%s: the fencing token is %d, want more than the previous holder's %d", name, next.Fence(), lease.Fence())
		}
		f.release(next)
	}
}

func testAcquireAllOrNone(f *fixture) {
	one, two := f.engine(), f.engine()
	held := f.acquire(two, "b")
	_, err := core.AcquireAll(f.Context(), one, []string{"c", "b", "a"})
	var busy *core.NotAcquiredError
	if !errors.As(err, &busy) || busy.Key != "b" {
		f.Fatalf(`AcquireAll returned %v, want a NotAcquiredError for the held key "b"`, err)
	}

	for _, key := range []string{"a", "c"} {
		f.eventually(key+" is free", func() bool { return f.isFree(two, key) })
	}

	f.release(held)
	all, err := core.AcquireAll(f.Context(), one, []string{"c", "b", "a", "b"}, core.WithWait(5*time.Second))
	if err != nil || len(all.Leases()) != 3 {
		f.Fatalf("AcquireAll of 3 distinct keys returned %d leases and the error %v, want 3 leases", len(all.Leases()), err)
	}

	for _, lease := range all.Leases() {
		f.wantBusy(two, lease.Key())
	}
	if err := all.Release(f.Context()); err != nil {
		f.Error(err)
	}

	f.want(context.Cause(all.Context()), core.ErrReleased)
	for _, key := range []string{"a", "b", "c"} {
		f.release(f.acquire(two, key))
	}
}

func testAcquireAllLosesAll(f *fixture) {
	f.requireInspect()
	one, two := f.engine(core.WithTTL(time.Second)), f.engine()
	all, err := core.AcquireAll(f.Context(), one, []string{"a", "b", "c"})
	if err != nil {
		f.Fatal(err)
	}
	if err := two.ForceRelease(f.Context(), "b"); err != nil {
		f.Fatal(err)
	}

	for _, lease := range all.Leases() {
		select {
		case <-lease.Context().Done():
		case <-time.After(10 * time.Second):
			f.Fatalf(`the lease on %q continues 10 s after "b" was lost, want its context ended`, lease.Key())
		}
	}

	f.want(context.Cause(all.Context()), core.ErrLost)
	f.want(all.Release(f.Context()), core.ErrLost)
}

func testLeaderElection(f *fixture) {
	ctx, cancel := context.WithCancel(f.Context())
	defer cancel()
	var leader atomic.Pointer[core.Lease]
	led, done := make(chan *core.Lease), make(chan error, 2)
	for range 2 {
		locks := f.engine(core.WithTTL(400 * time.Millisecond))
		go func() {
			done <- core.Lead(ctx, locks, "job", func(ctx context.Context) error {
				lease, _ := core.FromContext(ctx)
				if before := leader.Swap(lease); before.Remaining() > 0 {
					f.Error("two leaders at once, want the previous leader's lease to have ended")
				}
				select {
				case led <- lease:
				case <-ctx.Done():
				}
				<-ctx.Done()
				return ctx.Err()
			}, core.WithoutRenewal()) // as if each died at once
		}()
	}

	var last *core.Lease
	for range 3 {
		select {
		case lease := <-led:
			if last != nil && lease.Fence() != 0 && lease.Fence() <= last.Fence() {
				f.Errorf("the fencing token is %d, want more than the previous holder's %d", lease.Fence(), last.Fence())
			}
			last = lease
		case <-time.After(20 * time.Second):
			f.Fatal("no leader was elected")
		}
	}

	cancel()
	for range 2 {
		f.want(<-done, context.Canceled)
	}
}

func testOwnerToken(f *fixture) {
	secret := []byte("a secret that both ends know")
	caller, callee, stranger := f.engine(), f.engine(), f.engine()
	outer := f.acquire(caller, "k")
	if outer.Degraded() {
		f.release(outer)
		f.Skip("a degraded lease cannot be joined")
	}

	token, err := outer.Export(secret, time.Minute)
	if errors.Is(err, core.ErrInvalidOption) {
		f.release(outer)
		f.Skipf("not supported: %v", err)
	}
	if err != nil {
		f.Fatal(err)
	}

	ctx := core.ContextWithOwner(f.Context(), secret, token)
	inner, err := callee.Acquire(ctx, "k")
	if err != nil || inner.Fence() != outer.Fence() {
		f.Fatalf("joining returned the fencing token %d and the error %v, want the exporter's %d", inner.Fence(), err, outer.Fence())
	}

	f.release(outer)
	f.wantBusy(stranger, "k")
	token, err = inner.Export(secret, time.Minute) // for one more service
	f.want(err, nil)
	third, err := f.engine().Acquire(core.ContextWithOwner(f.Context(), secret, token), "k")
	f.want(err, nil)
	f.release(inner)
	f.wantBusy(stranger, "k")
	f.release(third)
	_, err = callee.Acquire(ctx, "k")
	f.want(err, core.ErrLost)
	f.release(f.acquire(stranger, "k"))
}
