//go:build unix

package pglock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// shortTTL leaves a renewal two seconds on a busy machine.
const shortTTL = 3 * time.Second

// outliveTTL returns an error if a lease's context ends before more than shortTTL has passed.
func outliveTTL(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(shortTTL * 4 / 3):
		return nil
	}
}

func TestRenewal_HandlersExhaustTheirPool(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		const handlers = 10
		db.SetMaxOpenConns(handlers)
		other := db.engine()
		shop := newShop(db.engine(core.WithTTL(shortTTL)), func(c *gin.Context) {
			tx, err := db.Begin()
			if err == nil {
				defer tx.Rollback()
				err = outliveTTL(c.Request.Context())
			}
			if lease, ok := core.FromContext(c.Request.Context()); !ok {
				t.Error("the handler has no lease")
			} else if _, err := other.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("after the TTL another instance got error %v, want %v", err, core.ErrNotAcquired)
			}
			c.String(http.StatusCreated, "error: %v", err)
		})

		var requests sync.WaitGroup
		for i := range handlers {
			requests.Go(func() { wantResponse(t, post(shop, fmt.Sprint("/orders/", i), "", ""), http.StatusCreated, "<nil>") })
		}
		requests.Wait()
	})
}

// Row locks stand for a server that cannot keep up, so the flood costs no CPU.
func TestRenewal_DuringAFlood(t *testing.T) {
	onEachDriver(t, retryIfStarved(func(t testing.TB, db *database) {
		const clients = 100
		locks := db.engine(core.WithTTL(shortTTL))
		shop := newShop(locks, created, ginlock.WithFailOpen()) // an overload is no outage
		db.exec(`INSERT INTO latchkit_locks (key, holders, fence, expires)
			SELECT 'order:' || n, '{}', 1, now() FROM generate_series(0, $1::int) n`, clients)
		slow := db.begin(`SELECT FROM latchkit_locks FOR UPDATE`)
		lease := acquire(t, locks, "long job")

		floodCtx, endFlood := context.WithCancel(t.Context())
		var flood sync.WaitGroup
		defer flood.Wait()
		defer slow.Rollback()
		defer endFlood()
		for i := range clients {
			flood.Go(func() {
				for floodCtx.Err() == nil {
					if got := post(shop, fmt.Sprint("/orders/", i), "", ""); got.Code != http.StatusServiceUnavailable && floodCtx.Err() == nil {
						redistest.Strict(t).Errorf("a request in the flood got the status %d, want 503", got.Code)
						return
					}
				}
			})
		}

		db.awaitBlocked(4)
		must(t, outliveTTL(lease.Context()))
		for range 10 { // in the queue of the flood, a few renewals would succeed by luck
			must(t, lease.Extend(t.Context(), shortTTL))
		}
		must(t, lease.Release(t.Context()))
	}))
}

func TestConnections_AreLimitedAndClosed(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		locks := db.engine()
		var callers sync.WaitGroup
		for i := range 40 {
			callers.Go(func() { // on a busy machine some of them may time out
				core.Do(t.Context(), locks, fmt.Sprint(i), func(context.Context) error { return nil })
			})
		}
		callers.Wait()
		testwait.Until(t, "the sweep has ended", func() bool { n := db.connections("true"); return n >= 2 && n <= 8 })

		must(t, locks.Close(t.Context()))
		testwait.Until(t, "no connection is left", func() bool { return db.connections("true") == 0 })
	})
}

// A transaction that writes or locks a row leaves its ID there. One that does neither has no ID, and
// its end writes nothing to the log.
func TestRefusal_CommitsNothing(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		holder := db.engine()
		acquire(t, holder, "held")
		must(t, acquire(t, holder, "completed").Complete(t.Context(), []byte("receipt"), time.Hour))
		const versionsSQL = `SELECT string_agg(concat_ws(' ', key, ctid, xmin, xmax), ', ' ORDER BY key) FROM latchkit_locks`
		before := db.queryText(versionsSQL)

		proxy := startProxy(t, db.socket)
		backend := db.at(proxy.socket).backend()
		other := newEngine(t, backend)
		refusal(t, other, "held")
		wantResult(t, other, "completed", "receipt")
		_, err := backend.Release(t.Context(), newHold("held"), driver.After{}) // a rollback
		wantError(t, err, driver.ErrTaken)

		requests := proxy.countRequests()
		go other.Acquire(t.Context(), "held", core.WithWait(time.Hour))
		testwait.Until(t, "the waiter has polled", func() bool { return proxy.countRequests() >= requests+8 })

		if after := db.queryText(versionsSQL); after != before {
			t.Errorf("the rows have changed from\n%s to\n%s", before, after)
		}
	})
}
