//go:build unix

package outage_test

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// recovery is a long outage, and the state in which the servers return.
type recovery struct {
	start                func(*testing.T) deployment
	responses, cooldowns int
	responseSize         int
	roundTrip            time.Duration // after the outage
	failsAgain           bool          // during the write-back
	isQuick              bool
}

func TestRecovery(t *testing.T) {
	const kB, ms = 1 << 10, time.Millisecond
	for _, c := range []struct {
		name string
		recovery
	}{
		{"pgx at 50 ms", recovery{start: startPgx, responses: 5000, responseSize: kB, roundTrip: 50 * ms, isQuick: true}},
		{"pgx at 25 ms", recovery{start: startPgx, responses: 15_000, cooldowns: 3000, responseSize: kB, roundTrip: 25 * ms}},
		{"pgx with large responses", recovery{start: startPgx, responses: 3000, responseSize: 60 * kB, roundTrip: 25 * ms}},
		{"pgx fails again", recovery{start: startPgx, responses: 4000, cooldowns: 2000, responseSize: kB, roundTrip: 25 * ms, failsAgain: true}},
		{"pq at 50 ms", recovery{start: startPq, responses: 4000, cooldowns: 2000, responseSize: kB, roundTrip: 50 * ms}},
		{"Redis at 50 ms", recovery{start: startRedis, responses: 15_000, cooldowns: 3000, responseSize: kB, roundTrip: 50 * ms}},
		{"Redis after an hour", recovery{start: startRedis, responses: 360_000, responseSize: kB, roundTrip: ms}},
		{"Redis fails again", recovery{start: startRedis, responses: 8000, cooldowns: 2000, responseSize: kB, roundTrip: 50 * ms, failsAgain: true}},
		{"Redis was full", recovery{start: startFullRedis, responses: 8000, cooldowns: 2000, responseSize: kB}},
		{"Redis is short of CPU", recovery{start: startStarvedRedis, responses: 8000, cooldowns: 2000, responseSize: kB}},
		{"Cluster", recovery{start: startCluster, responses: 15_000, cooldowns: 3000, responseSize: kB, roundTrip: 50 * ms}},
		{"RedLock", recovery{start: startRedLock, responses: 8000, cooldowns: 2000, responseSize: kB, roundTrip: 25 * ms}},
	} {
		t.Run(c.name, c.run)
	}
}

func (r recovery) run(t *testing.T) {
	skipUnless(t, r.isQuick)
	servers := r.start(t)
	s, other := newService(t, fallback.Wrap(servers.service), r.responseSize), newService(t, servers.direct, r.responseSize)
	lease, err := s.locks.Acquire(t.Context(), "before the outage", core.WithWait(time.Minute))
	must(t, err)

	before := heapSize()
	servers.fail()
	s.awaitOutage(t)
	keys := slices.Concat(s.payOrders(t, 0, r.responses), s.startCooldowns(t, r.cooldowns))
	grown := heapSize() - before
	if replayed, err := s.isReplayed(orderName(0)); err != nil || !replayed {
		t.Errorf("the oldest response is replayed: %v, with error %v; want it to be replayed", replayed, err)
	}

	servers.restore(r.roundTrip)
	if r.failsAgain {
		sample := keys[:20]
		testwait.Until(t, "the write-back has begun", func() bool { return slices.ContainsFunc(sample, other.isStored) })
		servers.fail()
		s.awaitOutage(t)
		servers.restore(r.roundTrip)
	}

	testwait.Until(t, "a probe", func() bool { return !s.allBreakersAre("open") })
	began, stopTraffic := time.Now(), s.startTraffic(t)
	other.awaitStored(t, keys)
	took, statuses := time.Since(began), stopTraffic()
	t.Logf("%d completions took %d kB, and were stored in %v; new requests got %v", len(keys), grown>>10, took.Round(time.Second), statuses)

	// The write-back itself holds up no grant of pglock. A new request's release does while it waits
	// behind the write-back, so on a slow machine a few requests can wait too long and get 503.
	served, refused := statuses[http.StatusCreated], statuses[http.StatusServiceUnavailable]
	if served == 0 || refused > served/20 || len(statuses) > 1+min(refused, 1) {
		t.Errorf("during the write-back new requests got the statuses %v, want 201, and 503 for one in twenty at most", statuses)
	}
	must(t, lease.Release(t.Context()))

	inParallel(t, r.responses, func(i int) error {
		replayed, err := other.isReplayed(orderName(i))
		if err == nil && !replayed {
			err = fmt.Errorf("%s ran again on another instance, want a replay", orderName(i))
		}
		return err
	})

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // as in the manual's shutdown
	defer cancel()
	must(t, s.locks.Close(ctx))

	// The clients' pools grow with GOMAXPROCS, and each connection has buffers there and in its proxy.
	for _, client := range servers.clients {
		must(t, client.Close())
	}
	allowed := grown/20 + retainedHeap
	testwait.Until(t, "the memory comes back", func() bool { return heapSize() < before+allowed })
	t.Logf("%d kB are left, of an allowed %d kB", (heapSize()-before)>>10, allowed>>10)
	runtime.KeepAlive(s) // or whatever the engine and the fallback leak could be collected with them
}

const (
	// writeBackLimit covers the resync of the largest case, and the 3 minutes until the engine repeats
	// a completion that the resync had to skip.
	writeBackLimit = 6 * time.Minute
	// retainedHeap is the memory of the other instance, and of the ended goroutines that Go keeps for reuse.
	retainedHeap = 8 << 20
)

func (s *service) isStored(key string) bool {
	info, err := s.locks.Inspect(context.Background(), key)
	return err == nil && info.Completed
}

// awaitStored waits until the backend has the completion of every key.
func (s *service) awaitStored(t *testing.T, keys []string) {
	t.Helper()
	deadline := time.Now().Add(writeBackLimit)
	inParallel(t, len(keys), func(i int) error {
		for ; !s.isStored(keys[i]); time.Sleep(500 * time.Millisecond) {
			if time.Now().After(deadline) {
				return fmt.Errorf("completion %d of %d is not stored after %v", i, len(keys), writeBackLimit)
			}
		}
		return nil
	})
}
