//go:build unix

package outage_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

func TestWithMaxMemory(t *testing.T) {
	const kB, MB = 1 << 10, 1 << 20
	for _, c := range []struct {
		name                           string
		start                          func(*testing.T) deployment
		policy                         fallback.Policy
		limit, responses, responseSize int
		isQuick                        bool
	}{
		{"Redis is down", startRedis, fallback.Local, 8 * MB, 6000, kB, true},
		{"Redis is down for an hour", startRedis, fallback.Local, 64 * MB, 360_000, kB, false},
		{"Redis is full", startFullRedis, fallback.Local, 64 * MB, 200_000, kB, false},
		{"small responses", startRedis, fallback.Local, 16 * MB, 50_000, 20, false},
		{"large responses", startRedis, fallback.Local, 64 * MB, 20_000, 60 * kB, false},
		{"Allow", startRedis, fallback.Allow, 16 * MB, 50_000, kB, false},
		{"PostgreSQL", startPgx, fallback.Local, 16 * MB, 50_000, kB, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			skipUnless(t, c.isQuick)
			servers := c.start(t)
			s := newService(t, fallback.Wrap(servers.service, fallback.WithPolicy(c.policy), fallback.WithMaxMemory(c.limit)), c.responseSize)
			servers.fail()
			s.awaitOutage(t)
			held, err := s.locks.Acquire(t.Context(), "held")
			must(t, err)

			before := heapSize()
			s.payOrders(t, 0, c.responses)
			grown := heapSize() - before
			t.Logf("the heap has grown by %d kB under a limit of %d kB", grown>>10, c.limit>>10)
			if grown > c.limit*5/4 {
				t.Errorf("the heap has grown by %d kB, want about the limit of %d kB", grown>>10, c.limit>>10)
			}

			recent := orderName(c.responses - 500)
			for order, want := range map[string]bool{orderName(0): false, recent: true} {
				if replayed, err := s.isReplayed(order); err != nil || replayed != want {
					t.Errorf("%s is replayed: %v, with error %v; want %v", order, replayed, err, want)
				}
			}
			if c.policy == fallback.Local {
				if _, err := s.locks.Acquire(t.Context(), "held"); !errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("beside the oldest lock, Acquire returned %v, want a refusal", err)
				}
			}
			must(t, held.Release(t.Context()))

			servers.restore(0)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			must(t, s.locks.Close(ctx))
			if replayed, err := newService(t, servers.direct, c.responseSize).isReplayed(recent); err != nil || !replayed {
				t.Errorf("another instance replays %s: %v, with error %v; want a replay", recent, replayed, err)
			}
		})
	}
}
