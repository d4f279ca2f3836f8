//go:build unix

package pglock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// overloadTTL leaves time for several attempts to renew, on a slow server and a busy machine.
const overloadTTL = 12 * time.Second

// payments is two instances of a service that counts how often it runs each idempotency key.
type payments struct {
	first, second http.Handler
	response      string

	mu       sync.Mutex
	runs     map[string]int
	statuses map[int]int // of the first instance
}

func newPayments(first, second *core.Locks, responseSize int) *payments {
	p := &payments{response: strings.Repeat("r", responseSize), runs: map[string]int{}, statuses: map[int]int{}}
	p.first, p.second = p.newInstance(first), p.newInstance(second)
	return p
}

func (p *payments) newInstance(locks *core.Locks) http.Handler {
	r := gin.New()
	r.POST("/", ginlock.Idempotency(ginlock.Header("X-User"), time.Hour, ginlock.WithLocker(locks)), func(c *gin.Context) {
		p.mu.Lock()
		p.runs[c.GetHeader("Idempotency-Key")]++
		p.mu.Unlock()

		// Without a length, a response is not stored if the deadline passes just after it has begun.
		c.Header("Content-Length", fmt.Sprint(len(p.response)))
		c.String(http.StatusCreated, p.response)
	})
	return r
}

func (p *payments) countRuns(key string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.runs[key]
}

// payAndRetry sends a request to the first instance. If that runs it, the client retries at the second
// instance until it gets the response, which must be a replay.
func (p *payments) payAndRetry(ctx context.Context, t *testing.T, key string) {
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
	request.Header.Set("X-User", "ann")
	request.Header.Set("Idempotency-Key", key)
	got := httptest.NewRecorder()
	p.first.ServeHTTP(got, request)

	p.mu.Lock()
	p.statuses[got.Code]++
	p.mu.Unlock()
	if p.countRuns(key) == 0 {
		if got.Code != http.StatusServiceUnavailable && ctx.Err() == nil {
			t.Errorf("%s was not run and got %d, want 503", key, got.Code)
		}
		return
	}

	for range 120 {
		time.Sleep(500 * time.Millisecond) // the client's backoff
		if got = post(p.second, "/", key, ""); got.Code != http.StatusConflict && got.Code != http.StatusServiceUnavailable {
			break
		}
	}
	if runs := p.countRuns(key); runs != 1 || got.Body.String() != p.response {
		t.Errorf("%s ran %d times and its retry got %d with %d bytes, want one run and a replay", key, runs, got.Code, got.Body.Len())
	}
}

// holdLeases takes n leases at once.
func holdLeases(t *testing.T, locks *core.Locks, n int) []*core.Lease {
	t.Helper()
	leases := make([]*core.Lease, n)
	inParallel(t, n, func(i int) (err error) {
		leases[i], err = locks.Acquire(t.Context(), fmt.Sprint("job:", i), core.WithWait(time.Minute))
		return err
	})
	return leases
}

// The commits are so slow that a few hundred requests a second overload the server, at little cost in CPU.
var slowPostgres = sqltest.Share(func() (*sqltest.Distant, error) {
	return sqltest.StartDistantPostgres(sqltest.DistantOptions{RoundTrip: 10 * time.Millisecond, Commit: 400 * time.Millisecond})
})

// It runs alone, so that it and the tests with a short TTL do not take each other's CPU.
func TestOverload_CostsOnlyRequests(t *testing.T) {
	skipIfShort(t)
	runOnDistant(t, slowPostgres, func(t *testing.T, db *database) {
		for name, c := range map[string]struct {
			responseSize  int
			clientTimeout time.Duration // of every other request
		}{
			"small responses":      {100, time.Minute},
			"responses of 16 KB":   {16 << 10, time.Minute},
			"clients that give up": {100, 600 * time.Millisecond},
		} {
			t.Run(name, func(t *testing.T) {
				prefix := core.WithPrefix(name)
				locks := newEngine(t, db.backend(), prefix, core.WithTTL(overloadTTL))
				p := newPayments(locks, newEngine(t, db.backend(), prefix), c.responseSize)
				leases := holdLeases(t, locks, 100)

				var requests sync.WaitGroup
				everySecond := time.Tick(time.Second)
				for second := range int(overloadTTL/time.Second) + 1 {
					for i := range 300 {
						requests.Go(func() {
							ctx, cancel := context.WithTimeout(t.Context(), []time.Duration{time.Minute, c.clientTimeout}[i%2])
							defer cancel()
							p.payAndRetry(ctx, t, fmt.Sprint(second, "-", i))
						})
					}
					<-everySecond
				}
				requests.Wait()

				if p.statuses[http.StatusCreated] == 0 || p.statuses[http.StatusServiceUnavailable] == 0 {
					t.Errorf("the statuses are %v, want some 201 and some 503", p.statuses)
				}
				inParallel(t, len(leases), func(i int) error {
					if err := leases[i].Release(t.Context()); errors.Is(err, core.ErrLost) {
						return err
					}
					return nil
				})
			})
		}
	})
}

func TestConnectionLimit_EverySuccessIsStored(t *testing.T) {
	onDistant(t, func(t *testing.T, db *database) {
		role := db.newRole()
		db.exec("GRANT ALL ON latchkit_locks TO " + role + "; ALTER ROLE " + role + " CONNECTION LIMIT 15")
		limited := db.with("user=" + role)
		for range 10 { // the pools of two instances
			limited.begin(`SELECT 1`)
		}

		other := db.engine()
		instances := []*payments{
			newPayments(limited.engine(core.WithTTL(overloadTTL)), other, 100),
			newPayments(limited.engine(core.WithTTL(overloadTTL)), other, 100),
		}

		// The server counts the sessions that it is about to refuse too, so it may refuse a whole burst.
		burst := 0
		testwait.Until(t, "a burst in which requests succeed", func() bool {
			burst++
			inParallel(t, 40, func(i int) error {
				instances[i%2].payAndRetry(t.Context(), t, fmt.Sprint(burst, "-", i))
				return nil
			})
			return len(instances[0].runs)+len(instances[1].runs) >= 20
		})
	})
}

// A refusal of one more connection must fail no call, and must not be followed by a dial for each call.
func TestConnectionLimit_CallsShareTheOnlyConnection(t *testing.T) {
	onDistant(t, func(t *testing.T, db *database) {
		role := db.newRole()
		db.exec("GRANT ALL ON latchkit_locks TO " + role + "; ALTER ROLE " + role + " CONNECTION LIMIT 1")
		proxy := startProxy(t, db.socket)
		limited := db.with("user=" + role).at(proxy.socket)
		locks := limited.engine()
		testwait.Until(t, "the first connection", func() bool { _, err := locks.Inspect(t.Context(), "k"); return err == nil })

		// A busy machine can cost the connection, and the refusal of its replacement is then right.
		began := time.Now()
		testwait.Until(t, "200 locks of which none gets the server's refusal of a connection", func() bool {
			var isRefused atomic.Bool
			inParallel(t, 20, func(i int) error {
				for range 10 {
					err := core.Do(t.Context(), locks, fmt.Sprint(i), func(context.Context) error { return nil })
					if sqlState(err) == "53300" {
						isRefused.Store(true)
					}
				}
				return nil
			})
			return !isRefused.Load()
		})

		seconds := int(time.Since(began)/time.Second) + 1
		if n := proxy.countConnections(); n > 20*seconds {
			t.Errorf("the process made %d attempts to connect in %d s, want a few each second", n, seconds)
		}
	})
}
