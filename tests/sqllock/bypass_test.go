//go:build unix

package sqllock_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/sqllock"
)

func TestPayOrder_MatchesDocumentation(t *testing.T) {
	source, err := os.ReadFile("documented_handler_test.go")
	must(t, err)
	page, err := os.ReadFile("../../docs/payments.md")
	must(t, err)

	_, handler, found := strings.Cut(string(source), "func payOrder")
	if !found || !strings.Contains(string(page), handler) {
		t.Error("documented_handler_test.go differs from the handler in docs/payments.md")
	}
}

// shop serves payOrder on PostgreSQL. Only the middlewares and sqllock prevent a second payment.
type shop struct {
	*database
	router *gin.Engine
}

func newShop(t *testing.T, submissions, orders core.Locker) shop {
	gin.SetMode(gin.ReleaseMode)
	logtest.Capture(t)

	s := shop{newDatabase(t, "postgres"), gin.New()}
	s.exec(sqllock.Postgres.Schema())
	s.exec(`CREATE TABLE orders (id bigint PRIMARY KEY)`)
	s.exec(`CREATE TABLE payments (id bigserial PRIMARY KEY, order_id bigint NOT NULL)`)
	s.exec(`INSERT INTO orders VALUES (42)`)
	db = s.DB

	user := func(*gin.Context) (string, error) { return "ada", nil }
	s.router.Use(ginlock.Idempotency(user, replayKeep, ginlock.WithLocker(submissions), ginlock.WithFailOpen()))
	s.router.POST("/orders/:order/pay",
		ginlock.By(ginlock.Int(ginlock.Param("order")), ginlock.WithLocker(orders), ginlock.WithFailOpen()), payOrder)
	return s
}

// pay returns the status and the body of a payment of order 42.
func (s shop) pay(key, body string) string {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/orders/42/pay", strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	s.router.ServeHTTP(w, r)
	return strings.TrimSpace(fmt.Sprint(w.Code, " ", w.Body))
}

// clickTogether sends a payment for each key, and counts the responses. No payment is inserted before
// all of them wait in the database, so every one that nothing excludes has found the order unpaid.
func (s shop) clickTogether(keys []string) map[string]int {
	blocker := s.begin()
	must(s.t, blocker.exec(`LOCK TABLE payments IN SHARE MODE`))

	responses := make(chan string, len(keys))
	for _, key := range keys {
		go func() { responses <- s.pay(key, "") }()
	}
	testwait.Until(s.t, "every click to wait or end", func() bool {
		waiting := s.queryInt(`SELECT count(*) FROM pg_stat_activity
			WHERE wait_event_type = 'Lock' AND application_name = current_setting('application_name')`)
		return waiting+len(responses) == len(keys)
	})
	must(s.t, blocker.rollback())

	counts := map[string]int{}
	for range keys {
		counts[<-responses]++
	}
	return counts
}

func locksOnRedis(t *testing.T, server *redistest.Server) *core.Locks {
	locks, err := core.New(core.Redis(server.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })))
	must(t, err)
	t.Cleanup(func() { must(t, locks.Close(context.Background())) })
	return locks
}

const firstReceipt = `201 {"receipt":1}`

func TestPayOrder_WithoutKey(t *testing.T) {
	locks := locksOnRedis(t, redistest.Start(t))
	shop := newShop(t, locks, locks)

	// The second request is a new submission, which the handler itself refuses.
	if first, second := shop.pay("", ""), shop.pay("", ""); first != firstReceipt || second != "409" {
		t.Errorf("got %s and %s", first, second)
	}
	shop.wantRows("payments", 1)
}

func TestPayOrder_FailsOpen(t *testing.T) {
	stopped := redistest.Start(t)
	stopped.Kill()
	down, up := locksOnRedis(t, stopped), locksOnRedis(t, redistest.Start(t))

	oneKey, nineKeys, noKeys := strings.Split("kkkkkkkkk", ""), strings.Split("123456789", ""), make([]string, 9)
	alreadyPaid := map[string]int{firstReceipt: 1, "409": 8}
	for name, test := range map[string]struct {
		submissions core.Locker
		keys        []string
		want        map[string]int
	}{
		"one key":   {down, oneKey, map[string]int{firstReceipt: 9}},
		"nine keys": {down, nineKeys, alreadyPaid},
		"no keys":   {down, noKeys, alreadyPaid},

		// The handler then gives Fence the lease on the idempotency key.
		"only the order's node is down": {up, nineKeys, alreadyPaid},
	} {
		t.Run(name, func(t *testing.T) {
			shop := newShop(t, test.submissions, down)
			if got := shop.clickTogether(test.keys); !maps.Equal(got, test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
			shop.wantRows("payments", 1)
		})
	}

	t.Run("another request under the key", func(t *testing.T) {
		shop := newShop(t, down, down)
		if first, other := shop.pay("k", "5"), shop.pay("k", "5000"); first != firstReceipt || !strings.HasPrefix(other, "422") {
			t.Errorf("got %s and %s", first, other)
		}
	})
}

// fenceUnder calls Fence without a lease in a handler behind middlewares, and commits.
func fenceUnder(db *database, middlewares ...gin.HandlerFunc) error {
	return fenceLeaseUnder(db, nil, middlewares...)
}

// fenceLeaseUnder is like fenceUnder, and passes lease to Fence.
func fenceLeaseUnder(db *database, lease *core.Lease, middlewares ...gin.HandlerFunc) error {
	err := errors.New("the handler did not run")
	router := gin.New()
	router.Use(middlewares...)
	router.POST("/orders/:order", func(c *gin.Context) {
		tx := db.begin()
		if err = sqllock.Fence(c.Request.Context(), tx.in, lease); err == nil {
			err = tx.commit()
		}
	})
	adaptertest.Post(router, "/orders/42", "")
	return err
}

func TestFence_NilLease(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	onEachEngine(t, func(t *testing.T, db *database) {
		locks := newLocks(t)
		keyless := ginlock.By(ginlock.Optional(ginlock.Header("Absent")), ginlock.WithLocker(locks))
		locked := ginlock.ByParam("order", ginlock.WithLocker(locks))
		failedOpen := ginlock.ByParam("order", ginlock.WithFailOpen(), ginlock.WithCooldown(replayKeep),
			ginlock.WithLocker(adaptertest.RefusingLocker(core.ErrUnavailable)))

		wantError(t, fenceUnder(db), core.ErrInvalidOption)
		wantError(t, fenceUnder(db, locked), core.ErrInvalidOption)
		wantError(t, fenceUnder(db, keyless, locked), core.ErrInvalidOption)
		must(t, fenceUnder(db, keyless))
		db.wantRows("latchkit", 0)

		must(t, fenceUnder(db, failedOpen, keyless))
		if fence := db.queryInt(`SELECT fence FROM latchkit`); fence != 0 {
			t.Errorf("recorded token %d, want 0", fence)
		}

		// A holder uses the same row, and a request that fails open later does not lower its token.
		lease, err := locks.Acquire(t.Context(), "order:42")
		must(t, err)
		tx := db.begin()
		must(t, sqllock.Fence(t.Context(), tx.in, lease))
		must(t, tx.commit())
		must(t, lease.Release(t.Context()))

		must(t, fenceUnder(db, failedOpen))
		db.wantRows("latchkit", 1)
		if fence := db.queryInt(`SELECT fence FROM latchkit`); int64(fence) != lease.Fence() {
			t.Errorf("recorded token %d, want %d", fence, lease.Fence())
		}
	})
}

func TestFence_FailsOpen(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	t.Parallel()
	failedOpen := ginlock.ByParam("order", ginlock.WithFailOpen(), ginlock.WithLocker(adaptertest.RefusingLocker(core.ErrUnavailable)))

	t.Run("checks an outer lease", func(t *testing.T) {
		db, outer := newDatabase(t, "sqlite").withTables(), acquire(t, newLocks(t), "account:7")
		must(t, fenceLeaseUnder(db, outer, failedOpen))
		must(t, outer.Release(t.Context()))
		wantError(t, fenceLeaseUnder(db, outer, failedOpen), core.ErrLost)
	})

	t.Run("keeps the recorded token", func(t *testing.T) {
		db := newDatabase(t, "sqlite").withTables()
		must(t, fenceLeaseUnder(db, acquire(t, newLocks(t), "order:42")))
		must(t, fenceUnder(db, failedOpen))
		db.wantExpiry(31 * 24 * time.Hour)
		db.wantSwept(0)
	})

	t.Run("cannot lock the row", func(t *testing.T) {
		if err := fenceUnder(newDatabase(t, "sqlite"), failedOpen); err == nil || !strings.Contains(err.Error(), "Dialect.Schema") {
			t.Errorf("got error %v without the table, want one that names Dialect.Schema", err)
		}
	})
}

// Service code often gets gin's c as its context. Fence must not begin to fail when Redis does.
func TestFence_FailsOpenBehindGinContext(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	onEachEngine(t, func(t *testing.T, db *database) {
		down := ginlock.WithLocker(adaptertest.RefusingLocker(core.ErrUnavailable))
		router := gin.New()
		router.POST("/orders/:order", ginlock.ByParam("order", down, ginlock.WithFailOpen()), func(c *gin.Context) {
			tx := db.begin()
			lease, _ := ginlock.Lease(c)

			// With c itself, a goroutine of database/sql would call c.Done after the handler has returned.
			must(t, sqllock.Fence(context.WithoutCancel(c), tx.in, lease))
			must(t, tx.commit())
		})

		adaptertest.Post(router, "/orders/42", "")
		db.wantRows("latchkit", 1)
	})
}
