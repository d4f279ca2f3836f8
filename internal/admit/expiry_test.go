package admit

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestRelease_KeepsTheKeyForItsWholePeriod(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		guard    Guard
		response []byte
		isDone   bool // the handler calls MarkDone, and then fails
		want     time.Duration
	}{
		"replay":                        {guard: Guard{Replay: day}, response: []byte("paid"), want: day},
		"replay without a response":     {guard: Guard{Replay: day}, want: day},
		"replay after MarkDone":         {guard: Guard{Replay: day}, isDone: true, want: day},
		"replay with a cooldown":        {guard: Guard{Replay: day, Cooldown: time.Minute}, response: []byte("paid"), want: day},
		"cooldown":                      {guard: Guard{Cooldown: day}, want: day},
		"cooldown after MarkDone":       {guard: Guard{Cooldown: day}, isDone: true, want: day},
		"short cooldown":                {guard: Guard{Cooldown: time.Second}, want: time.Second},
		"short cooldown after MarkDone": {guard: Guard{Cooldown: time.Second}, isDone: true, want: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := &c.guard
				g.Locker = locktest.New(t)
				admission := mustEnter(t, t.Context(), g, payment)
				time.Sleep(2 * core.DefaultTTL)
				wantReason(t, "while the handler runs", g, payment, Busy)

				if c.isDone {
					MarkDone(admission.Context())
				}
				concludeAndRelease(admission, !c.isDone, c.response)

				time.Sleep(c.want - time.Millisecond)
				wantReason(t, "just before the end", g, payment, Completed)
				time.Sleep(2 * time.Millisecond)
				wantReason(t, "just after the end", g, payment, admitted)
			})
		})
	}
}

// A timeout has ended the request, but its handler still runs.
func TestAbandon_KeepsTheResourceForItsTTL(t *testing.T) {
	const ttl = 10 * time.Minute
	for name, g := range map[string]*Guard{"lock": {}, "cooldown": {Cooldown: time.Hour}, "replay": {Replay: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g.Locker, g.Acquire = locktest.New(t), []core.Option{core.WithTTL(ttl)}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				admission := mustEnter(t, ctx, g, payment)
				admission.Abandon()
				admission.Release()

				time.Sleep(ttl * 9 / 10)
				wantReason(t, "within the TTL", g, Request{Key: payment.Key, Operation: "cancel"}, Busy)
				time.Sleep(ttl / 5)
				wantReason(t, "after the TTL", g, payment, admitted)
			})
		})
	}
}

func TestCooldown_BothKeysHaveTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 10 * time.Minute
		locks := locktest.New(t)
		enter(t, t.Context(), &Guard{Locker: locks, Cooldown: time.Hour, Acquire: []core.Option{core.WithTTL(ttl)}}, payment)

		for _, key := range paymentKeys {
			info, err := locks.Inspect(t.Context(), key)
			if err != nil || len(info.Holders) != 1 || info.Holders[0].Remaining != ttl {
				t.Errorf("Inspect(%q) returned %+v, %v; want one holder with %v left", key, info, err, ttl)
			}
		}
	})
}
