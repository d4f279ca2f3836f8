package redisstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// replyLoss loses the reply to a command on key, after the server has executed it.
type replyLoss struct {
	key    string
	closes bool // the connection is then closed instead of staying silent
	armed  atomic.Bool
}

func (l *replyLoss) client(s *redistest.Server) *redis.Client {
	return s.NewClient(func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return &lossyConn{Conn: conn, loss: l}, err
		}
	})
}

// during loses the first reply of call, which must succeed all the same.
func (l *replyLoss) during(t testing.TB, call func() error) {
	t.Helper()
	l.armed.Store(true)
	mustStillHold(t, call())
	if l.armed.Load() {
		t.Error("no reply was lost")
	}
}

type lossyConn struct {
	net.Conn
	loss   *replyLoss
	losing bool
}

func (c *lossyConn) Write(b []byte) (int, error) {
	if strings.Contains(string(b), c.loss.key) && c.loss.armed.CompareAndSwap(true, false) {
		c.losing = true
	}
	return c.Conn.Write(b)
}

func (c *lossyConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		switch {
		case !c.losing || err != nil:
			return n, err
		case c.loss.closes:
			return 0, io.EOF
		}
	}
}

// A command whose reply is lost is sent again, and takes effect once.
func TestNetwork_LostReplies(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	admin := server.Client()
	loader := open(t, admin)
	warm(t, loader)
	acquire(t, loader, waiting(hold("loads the script")))

	tests := timedTests{}
	for _, after := range []driver.After{{}, {Keep: time.Minute, Result: []byte("result")}} {
		for _, kind := range []driver.Kind{driver.Exclusive, driver.Shared} {
			tests[fmt.Sprint(kind, " ", after.Keep)] = func(t testing.TB) {
				ctx, h, loss := t.Context(), hold(t.Name()), &replyLoss{key: t.Name()}
				h.Kind = kind
				store := open(t, loss.client(server))

				loss.during(t, func() error {
					grant, err := store.Acquire(ctx, h)
					if !grant.Repeated {
						t.Error("the grant is not marked as Repeated")
					}
					return err
				})
				loss.during(t, func() error { return errorOf(store.Extend(ctx, h)) })
				loss.during(t, func() error { return errorOf(store.Release(ctx, h, after)) })
				if kept := admin.Exists(ctx, h.Key.Name).Val() == 1; kept != (after.Keep > 0) {
					redistest.Strict(t).Errorf("released with %+v, kept: %v", after, kept)
				}
			}
		}
	}
	runConcurrently(t, tests)
}

// The reply to a release is lost. That is a normal release, whoever sends it again.
func TestWriteCount_ReleaseReplyIsLost(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)

	tests := timedTests{}
	for name, closes := range map[string]bool{"go-redis retries": true, "go-redis keeps waiting": false} {
		tests[name] = func(t testing.TB) {
			loss := &replyLoss{key: t.Name(), closes: closes}
			store := open(t, wrappedClient{loss.client(server)})
			warm(t, store)
			h := acquire(t, store, hold(t.Name()))
			loss.during(t, func() error { return release(store, h) })
		}
	}
	runConcurrently(t, tests)
}

// Releasing a parked hold decides which worker runs, so a lost reply must not count as success.
func TestRelease_ParkedHoldReplyIsLost(t *testing.T) {
	server := redistest.Start(t)
	loss := &replyLoss{key: "order", closes: true}
	s := open(t, loss.client(server))
	warm(t, s)

	parked := hold("order")
	parked.Join, parked.Parked = acquire(t, s, hold("order")).Owner, true
	acquire(t, s, parked)

	loss.armed.Store(true)
	want(t, release(s, parked), driver.ErrInconclusive)
	want(t, release(s, parked), driver.ErrTaken)
}

// The first attempt is lost, and the key is gone before the second. The engine must learn that the
// completion was not stored.
func TestRelease_CompletionAfterDataLoss(t *testing.T) {
	server := redistest.Start(t)
	proxy := server.Proxy(t)
	s := open(t, proxy.NewClient(nil))
	h := acquire(t, s, hold("k"))
	proxy.Cut()
	released := make(chan error)
	go func() {
		_, err := s.Release(t.Context(), h, driver.After{Keep: time.Minute})
		released <- err
	}()
	must(t, server.Client().FlushAll(t.Context()).Err())
	proxy.Restore()
	want(t, <-released, driver.ErrGone)
}

// Many readers or semaphore holders all acquire at once, even from a distant server.
func TestAcquire_ManyDistantHolders(t *testing.T) {
	redistest.RetryIfStarved(t, func(t testing.TB) {
		s := redistest.Start(t)
		proxy := s.Proxy(t)
		store := open(t, proxy.NewClient(nil))
		proxy.Latency(2 * time.Millisecond)
		for _, kind := range []driver.Kind{driver.Shared, driver.Limited} {
			var wg sync.WaitGroup
			var refused atomic.Int32
			for range 500 {
				h := hold(kind.String())
				h.Kind, h.Limit = kind, 500
				wg.Go(func() {
					if _, err := store.Acquire(t.Context(), h); err != nil {
						refused.Add(1)
					}
				})
			}
			wg.Wait()
			if n := refused.Load(); n > 0 {
				t.Errorf("%v: %d of 500 did not get in", kind, n)
			}
		}
	})
}

// A script's source is sent only if the server lacks it, as after a failover.
func TestScripts_ReloadedAfterFlush(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	store := open(t, rdb)
	round := func() {
		t.Helper()
		h := acquire(t, store, waiting(hold("k")))
		_, err := store.Extend(t.Context(), h)
		must(t, err)
		must(t, release(store, h))
	}
	round()
	must(t, rdb.ScriptFlush(t.Context()).Err())
	round()
	loaded := calls(rdb, "eval")
	for range 50 {
		round()
	}
	if n := calls(rdb, "eval") - loaded; n != 0 {
		t.Errorf("%d scripts were sent as a whole to a server that knows them", n)
	}
}

// The server closes the connection on a result that is too large. The work is marked as completed
// without it, and the calls of others succeed. One of them may get the closed connection from
// go-redis' pool, and then repeats its command.
func TestRelease_ResultTooLarge(t *testing.T) {
	redistest.RetryIfStarved(t, func(t testing.TB) {
		s := redistest.Start(t, redistest.WithArgs("--proto-max-bulk-len", "1mb"))
		store := open(t, s.Client())
		var others sync.WaitGroup
		ctx, done := context.WithCancel(t.Context())
		for i := range 16 {
			others.Go(func() {
				for ctx.Err() == nil {
					h := hold(fmt.Sprint("other", i))
					_, err := store.Acquire(t.Context(), h)
					if err = errors.Join(err, release(store, h)); err != nil {
						t.Errorf("another caller's command was lost: %v", err)
						return
					}
				}
			})
		}
		for i := range 3 {
			large := acquire(t, store, hold(fmt.Sprint("large", i)))
			_, err := store.Release(t.Context(), large, driver.After{Keep: time.Minute, Result: make([]byte, 2<<20)})
			want(t, err, driver.ErrResultDropped)

			_, err = store.Acquire(t.Context(), hold(large.Key.Name))
			wantExcluded(t, err)
			if busy := (*driver.NotAcquiredError)(nil); !errors.As(err, &busy) || !busy.Completed || busy.Result != nil {
				t.Errorf("got %v, want completed without a result", err)
			}
		}
		done()
		others.Wait()
	})
}
