package admit

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// splitLocker takes key from one Locker and all others from another, as the nodes of a Cluster do.
func splitLocker(key string, forKey, forOthers core.Locker) core.Locker {
	return core.LockerFunc(func(ctx context.Context, k string, opts ...core.Option) (*core.Lease, error) {
		if k == key {
			return forKey.Acquire(ctx, k, opts...)
		}
		return forOthers.Acquire(ctx, k, opts...)
	})
}

func TestRefuseDegraded_EitherKeyOfACooldown(t *testing.T) {
	for _, key := range paymentKeys {
		locker := splitLocker(key, locktest.NewDegraded(t), locktest.New(t))
		g := &Guard{Locker: locker, Cooldown: time.Minute, RefuseDegraded: true}
		wantReason(t, "with a degraded lease on "+key, g, payment, Unavailable)
	}
}

// breakerLocker has two nodes. The second one's breaker is in the given state.
type breakerLocker struct {
	core.Locker
	state string
}

func (l breakerLocker) Breakers() []core.Breaker {
	return []core.Breaker{{Node: "a", State: "closed"}, {Node: "b", State: l.state}}
}

func TestRefuseDegraded_TakenKey(t *testing.T) {
	for state, whileHeld := range map[string]Reason{"closed": Busy, "open": Unavailable, "half-open": Unavailable} {
		t.Run(state, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := &Guard{Locker: breakerLocker{locktest.New(t), state}, Replay: time.Hour, RefuseDegraded: true}
				first := mustEnter(t, t.Context(), g, payment)
				wantReason(t, "while the first request runs", g, payment, whileHeld)

				concludeAndRelease(first, true, []byte("paid"))
				wantReason(t, "after its success", g, payment, Completed)
			})
		})
	}
}

// sqllock.Fence locks the row of the missed key, which all operations on the resource must share.
func TestFailOpen_CooldownMissesTheResource(t *testing.T) {
	down := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, core.ErrUnavailable })
	for _, key := range paymentKeys {
		g := &Guard{Locker: splitLocker(key, down, locktest.New(t)), Cooldown: time.Minute}
		g.EnableFailOpen()

		if missed, _ := BypassOf(enter(t, t.Context(), g, payment).Context()); missed != payment.Key {
			t.Errorf("the node of %q is down: the missed key is %q, want %q", key, missed, payment.Key)
		}
	}
}
