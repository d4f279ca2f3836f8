//go:build unix

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/checkout/standin"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/sqllock"
)

// payHandler returns the handler under test. tests/docs replaces it, and attempts.go, with the blocks
// of docs/providers.md.
var payHandler = func(s *shop) gin.HandlerFunc { return s.payOrder }

// fixture is a shop with two engines on a real Redis. Its jobs run, and its webhooks arrive, only
// when the test says so. It captures the process's log, so its test must not be parallel.
type fixture struct {
	testing.TB
	*sandbox
	ctx     context.Context
	shop    *shop
	redis   *redistest.Server
	log     *logtest.Buffer
	engines [2]*core.Locks
	urls    [2]string

	lastOrder int64
	requests  int
}

// withFixture runs test, and repeats it on a new fixture if it has failed for lack of CPU. It uses
// SQLite if postgresURL is empty.
func withFixture(t *testing.T, postgresURL string, newHandler func(*shop) gin.HandlerFunc, test func(*fixture)) {
	// Defers close the fixture, because a cleanup would run only after the last repetition.
	redistest.RetryIfStarved(t, func(t testing.TB) {
		f := &fixture{TB: t, redis: redistest.Start(t), log: logtest.Capture(t)}

		var err error
		f.sandbox, err = openSandbox(t.Context(), f.redis.Addr(), postgresURL)
		f.must(err)
		defer func() { f.must(f.close()) }()

		f.shop, err = openShop(t.Context(), f.config)
		f.must(err)
		defer f.shop.db.Close()
		f.must(f.shop.createTables(t.Context()))

		pay := newHandler(f.shop)
		for i := range f.engines {
			locks, closeLocks, err := f.shop.openLocks(t.Context(), f.config)
			f.must(err)
			server := httptest.NewServer(f.shop.newRouter(locks, pay))
			defer func() {
				server.Close()
				f.must(closeLocks())
			}()
			f.engines[i], f.urls[i] = locks, server.URL
		}

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		f.ctx = ctx
		test(f)
	})
}

// Context returns a context that ends just before the fixture is closed.
func (f *fixture) Context() context.Context { return f.ctx }

func sharedPostgresURL(t *testing.T) string {
	t.Helper()
	sqltest.Require(t, "postgres")
	server, err := sqltest.SharedPostgres()
	if err != nil {
		t.Fatal(err)
	}
	return "postgres://postgres@/postgres?port=5432&host=" + filepath.Dir(server.Socket())
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatalf("%v\nThe log:\n%s", err, f.log)
	}
}

func (f *fixture) exec(statement string) {
	f.Helper()
	_, err := f.shop.db.Exec(statement)
	f.must(err)
}

func (f *fixture) newOrder() int64 {
	f.lastOrder++
	f.must(f.shop.createOrder(f.Context(), f.lastOrder, priceOf(f.lastOrder)))
	return f.lastOrder
}

// age makes all rows older by d, in the shop and at the provider.
func (f *fixture) age(d time.Duration) {
	earlier := fmt.Sprintf("created - interval '%.0f seconds'", d.Seconds())
	if f.shop.dialect == sqllock.SQLite {
		earlier = fmt.Sprintf("datetime(created, '-%.0f seconds')", d.Seconds())
	}
	f.exec("UPDATE orders SET created = " + earlier)
	f.exec("UPDATE attempts SET created = " + earlier)
	f.provider.Age(d)
}

// runJobs runs the expiry and then the job for open attempts.
func (f *fixture) runJobs() {
	f.must(f.shop.expireOrders(f.Context(), f.engines[0]))
	f.must(f.shop.settleOpenAttempts(f.Context()))
}

// sendWhile sends c until shouldRetry is false. It may be called from any goroutine.
func (f *fixture) sendWhile(c click, url string, shouldRetry func(reply) bool) reply {
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()

	for tick := time.Tick(20 * time.Millisecond); ; <-tick {
		got, err := c.send(ctx, url)
		if err != nil {
			f.Errorf("%s got no final response: %v", c.path, err)
		}
		if err != nil || !shouldRetry(got) {
			return got
		}
	}
}

// isLockRejection reports whether a middleware has asked for a retry.
func isLockRejection(r reply) bool {
	return strings.Contains(r.body, "#hdr-Busy") || strings.Contains(r.body, "#hdr-Unavailable")
}

// want sends c to the instances in turn, and checks the status that the handler gives it.
func (f *fixture) want(what string, c click, status int) reply {
	f.Helper()
	f.requests++
	got := f.sendWhile(c, f.urls[f.requests%2], isLockRejection)
	if got.status != status {
		f.Fatalf("%s got %d %s, want %d\nThe log:\n%s", what, got.status, got.body, status, f.log)
	}
	return got
}

// wantPaying checks that nothing else can change an order.
func (f *fixture) wantPaying(order int64) {
	f.Helper()
	if got := f.want("another card", payClick(order, standin.CardGood), http.StatusConflict); got.header.Get("Retry-After") == "" {
		f.Errorf("another card got %s without Retry-After", got.body)
	}
	f.want("a cancellation", cancelClick(order), http.StatusConflict)
	f.wantState(order, "paying")
}

func (f *fixture) wantState(order int64, want string) {
	f.Helper()
	var got string
	f.must(f.shop.db.QueryRow(`SELECT state FROM orders WHERE id = $1`, order).Scan(&got))
	if got != want {
		f.Fatalf("order %d is %s, want %s\nThe log:\n%s", order, got, want, f.log)
	}
}

// wantErrorLogged checks that action logs an error that contains text.
func (f *fixture) wantErrorLogged(text string, action func()) {
	f.Helper()
	before := len(f.log.String())
	action()
	if got := f.log.String()[before:]; !strings.Contains(got, "ERROR") || !strings.Contains(got, text) {
		f.Errorf("the log has %q, want an error with %q", got, text)
	}
}

// wantWebhooks sends events and checks their statuses. It may be called from any goroutine.
func (f *fixture) wantWebhooks(events []standin.Event, want int) {
	f.Helper()
	if len(events) == 0 {
		f.Error("the provider has no event to send")
	}
	for _, event := range events {
		if got, err := f.provider.Send(f.Context(), f.urls[0]+"/webhook", event); got != want {
			f.Errorf("the event %q got %d, %v; want %d\nThe log:\n%s", event.Payment.Status, got, err, want, f.log)
		}
	}
}

func (f *fixture) attemptOf(order int64) (key string) {
	f.must(f.shop.db.QueryRow(`SELECT key FROM attempts WHERE order_id = $1`, order).Scan(&key))
	return key
}
