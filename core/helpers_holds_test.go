package core_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// lateReplyBackend is a Backend that acquires and extends at once, but replies after a delay.
type lateReplyBackend struct {
	core.Backend
	delay time.Duration
}

func (b lateReplyBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	defer time.Sleep(b.delay)
	return b.Backend.Acquire(ctx, h)
}

func (b lateReplyBackend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	defer time.Sleep(b.delay)
	return b.Backend.Extend(ctx, h)
}

// fastClockBackend is a Backend whose clock runs 1 % fast, and that rounds an expiry down by 1 ms.
type fastClockBackend struct{ core.Backend }

func (b fastClockBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	h.TTL -= h.TTL/100 + time.Millisecond
	return b.Backend.Acquire(ctx, h)
}

func (b fastClockBackend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	h.TTL -= h.TTL/100 + time.Millisecond
	return b.Backend.Extend(ctx, h)
}

// waysToHold has each way in which a lease of locks on "k" gets its deadline. remote is another process.
var waysToHold = map[string]struct {
	notIn []string // the lock modes that lack it
	hold  func(t *testing.T, locks, remote *core.Locks) *core.Lease
}{
	"grant": {hold: func(t *testing.T, locks, _ *core.Locks) *core.Lease {
		return acquire(t, locks, "k")
	}},
	"wait": {notIn: []string{"reader"}, hold: func(t *testing.T, locks, remote *core.Locks) *core.Lease {
		acquire(t, remote, "k", core.WithoutRenewal())
		return acquire(t, locks, "k", core.WithWait(time.Minute))
	}},
	"renewal": {hold: func(t *testing.T, locks, _ *core.Locks) *core.Lease {
		lease := acquire(t, locks, "k")
		time.Sleep(10 * time.Second)
		return lease
	}},
	"long Extend": {hold: func(t *testing.T, locks, _ *core.Locks) *core.Lease {
		lease := acquire(t, locks, "k")
		must(t, lease.Extend(t.Context(), 10*time.Second))
		return lease
	}},
	"short Extend": {hold: func(t *testing.T, locks, _ *core.Locks) *core.Lease {
		lease := acquire(t, locks, "k", core.WithoutRenewal())
		must(t, lease.Extend(t.Context(), core.MinTTL))
		return lease
	}},
	"hand-off": {notIn: []string{"fair", "reader", "permit"}, hold: func(t *testing.T, locks, _ *core.Locks) *core.Lease {
		return handOff(t, locks, acquire(t, locks, "k"))
	}},
	"reentry": {hold: func(t *testing.T, locks, _ *core.Locks) *core.Lease {
		inner, err := locks.Acquire(acquire(t, locks, "k").Context(), "k", core.WithTTL(10*time.Second))
		must(t, err)
		return inner
	}},
	"owner token": {notIn: []string{"permit"}, hold: func(t *testing.T, locks, remote *core.Locks) *core.Lease {
		exported := acquire(t, remote, "k")
		joined, err := locks.Acquire(contextWithToken(t, export(t, exported)), "k")
		must(t, err)
		release(t, exported)
		return joined
	}},
	"Resume": {notIn: []string{"permit"}, hold: func(t *testing.T, locks, remote *core.Locks) *core.Lease {
		return resume(t, locks, transfer(t, acquire(t, remote, "k")))
	}},
}

// forEachWayToHold runs test in a synctest bubble for each of waysToHold in each lock mode. The
// lease has a TTL of 3 s. Its process reaches store through link, with late replies and a fast clock.
func forEachWayToHold(t *testing.T, test func(t *testing.T, lease *core.Lease, link *outage, store core.Backend)) {
	for wayName, way := range waysToHold {
		for modeName, mode := range lockModes {
			if slices.Contains(way.notIn, modeName) {
				continue
			}
			runInBubble(t, wayName+", "+modeName, func(t *testing.T) {
				store := core.Local()
				link := newOutage(lateReplyBackend{fastClockBackend{store}, 500 * time.Millisecond})
				opts := []core.Option{mode, core.WithTTL(3 * time.Second), logTo(func([]byte) {})}
				lease := way.hold(t, newLocks(t, link, opts...), newLocks(t, store, opts...))
				must(t, context.Cause(lease.Context()))
				test(t, lease, link, store)
			})
		}
	}
}
