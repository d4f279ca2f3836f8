package redisconn_test

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// go-redis calls the user's functions on the goroutine that uses it, which may be one of ours.

// wantStack checks that a line of the log has the panic's value, and this file in its stack.
func wantStack(t *testing.T, log *logtest.Buffer, value string) {
	t.Helper()
	line := regexp.MustCompile(`recovered from a panic.* panic="` + value + `" stack=.*panics_test\.go`)
	testwait.Until(t, "the panic and its stack in the log", func() bool { return line.MatchString(log.String()) })
}

func TestPanic_InSubscriptionMakesWaitersPoll(t *testing.T) {
	for name, isReconnect := range map[string]bool{"first connection": false, "reconnect": true} {
		t.Run(name, func(t *testing.T) {
			log := logtest.Capture(t)
			var panics atomic.Bool
			server := redistest.Start(t)
			store := open(t, server.NewClient(func(o *redis.Options) {
				o.OnConnect = func(context.Context, *redis.Conn) error {
					if panics.Load() {
						panic("no tenant in the context")
					}
					return nil
				}
			}))
			holder := acquire(t, store, hold("k"))

			panics.Store(!isReconnect)
			turns := watch(t, store, holder.Key)
			if isReconnect {
				panics.Store(true)
				must(t, server.Client().ClientKillByFilter(t.Context(), "TYPE", "pubsub").Err())
				awaitTurn(t, turns, "")
			}
			panics.Store(false)

			watch(t, store, hold("other").Key)
			var refusal *driver.NotAcquiredError
			if _, err := store.Acquire(t.Context(), waiting(hold("k"))); !errors.As(err, &refusal) || !refusal.Silent {
				t.Errorf("a waiter got %#v, want a refusal that makes it poll", err)
			}
			wantStack(t, log, "no tenant in the context")
		})
	}
}

// observedConn calls onClose after it has been closed.
type observedConn struct {
	net.Conn
	onClose func()
}

func (c observedConn) Close() error {
	defer c.onClose()
	return c.Conn.Close()
}

func TestPanic_InCloseOfSubscriptionIsAnError(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		var panics atomic.Bool
		panicOnce := func() {
			if panics.Swap(false) {
				panic("the gauge is nil")
			}
		}
		store := open(t, redistest.Start(t).NewClient(func(o *redis.Options) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				return observedConn{conn, panicOnce}, err
			}
		}))
		turns := make(chan string, 100)
		stop := store.Watch(hold("k").Key, func(turn string) { turns <- turn })
		awaitTurn(t, turns, "")
		stop()

		panics.Store(true)
		wantText(t, store.Close(), "the gauge is nil")
	})
}

func TestPanic_InLookupOfSlotsIsAnError(t *testing.T) {
	t.Parallel()
	rdb := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { panic("no tenant in the context") },
	})
	defer rdb.Close()

	_, err := open(t, rdb).Acquire(t.Context(), hold("k"))
	want(t, err, driver.ErrInconclusive)
}

func TestPanic_IsLoggedAtABoundedRate(t *testing.T) {
	log, began, panics := logtest.Capture(t), time.Now(), 0

	// The rate is shared, so the panic of an earlier test can suppress the first ones.
	testwait.Until(t, "20 panics and a line in the log", func() bool {
		rdb := redis.NewClusterClient(&redis.ClusterOptions{
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { panic("the registry is nil") },
		})
		defer rdb.Close()

		_, err := open(t, rdb).Acquire(t.Context(), hold("k"))
		want(t, err, driver.ErrInconclusive)
		panics++
		return panics >= 20 && log.String() != ""
	})

	wantStack(t, log, "the registry is nil")
	if lines, maxLines := strings.Count(log.String(), "\n"), 1+int(time.Since(began).Seconds()); lines > maxLines {
		t.Errorf("%d panics logged %d lines, want at most %d", panics, lines, maxLines)
	}
}

// A slow lookup makes the router start others beside it. From go-redis 9.24 on they share one call
// of ClusterSlots, so only the first panics.
func TestPanic_InSlowLookupOfSlotsIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rdb := redis.NewClusterClient(&redis.ClusterOptions{
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				time.Sleep(time.Second)
				panic("no tenant in the context")
			},
		})
		defer rdb.Close()

		_, err := open(t, rdb).Acquire(t.Context(), hold("k"))
		want(t, err, driver.ErrInconclusive)
		time.Sleep(time.Minute) // until every lookup has ended
	})
}

type panickingConn struct{ net.Conn }

func (panickingConn) Write([]byte) (int, error) { panic("the counter is nil") }

func withPanickingConn(o *redis.Options) {
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return panickingConn{conn}, err
	}
}

func TestPanic_InProbeIsNoOutage(t *testing.T) {
	t.Parallel()
	store := open(t, redistest.Start(t).NewClient(withPanickingConn))

	_, err := store.Acquire(t.Context(), hold("k"))
	want(t, err, driver.ErrInconclusive)
}

// A probe has no caller to return an error to, so only the log can show its panic.
func TestPanic_InProbeIsLogged(t *testing.T) {
	log := logtest.Capture(t)
	store := open(t, redistest.Start(t).NewClient(withPanickingConn))

	// The rate is shared, so the panic of an earlier test can suppress the first ones.
	testwait.Until(t, "the stack of a probe in the log", func() bool {
		_, err := store.Acquire(t.Context(), hold("k"))
		want(t, err, driver.ErrInconclusive)
		return strings.Contains(log.String(), "/probe.go:")
	})
	wantStack(t, log, "the counter is nil")
}
