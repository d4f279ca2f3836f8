//go:build unix

package outage_test

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// quietInterval is the time between two requests of a quiet service.
const quietInterval = 12 * time.Second

// A new process gets few requests while the hosts of its backend drop packets.
func TestQuietService_FallsBack(t *testing.T) {
	skipUnless(t, false)
	runSideBySide(t, map[string]func(*testing.T){
		"Redis":                           quietOutage(droppingRedis(dialOnce)),
		"Redis with go-redis' five dials": quietOutage(droppingRedis(func(*redis.Options) {})),
		"RedLock":                         quietOutage(droppingRedLock),
		"pgx":                             quietOutage(droppingPostgres("pgx", "")),
		"pq":                              quietOutage(droppingPostgres("postgres", "binary_parameters=yes connect_timeout=1")),
	})
}

func quietOutage(start func(*testing.T) deployment) func(*testing.T) {
	return func(t *testing.T) {
		const responseSize = 100
		servers := start(t)
		servers.fail()
		s, other := newService(t, fallback.Wrap(servers.service), responseSize), newService(t, servers.direct, responseSize)

		var statuses []int
		for i, tick := 0, time.Tick(quietInterval); i < 4; i++ {
			statuses = append(statuses, s.pay(orderName(i)).Code)
			<-tick
		}
		t.Logf("the requests in the outage got %v", statuses)
		if want := []int{http.StatusCreated, http.StatusCreated}; !slices.Equal(statuses[2:], want) {
			t.Fatalf("the requests in the outage got %v, want 201 from the third on", statuses)
		}

		servers.restore(0)
		testwait.Until(t, "the breaker closes", func() bool { return s.allBreakersAre("closed") })
		held, err := other.locks.Acquire(t.Context(), "held elsewhere", core.WithWait(time.Minute))
		must(t, err)
		if _, err := s.locks.Acquire(t.Context(), held.Key()); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("after the recovery, a key that another instance holds gave %v, want ErrNotAcquired", err)
		}
		must(t, held.Release(t.Context()))
	}
}
