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

// No call takes longer than TripLimit, whatever the client's settings are.
func TestNetwork_ServerHangs(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		ctx, s := t.Context(), redistest.Start(t)
		var blocked []func() error
		for i, rdb := range []redis.UniversalClient{
			s.NewClient(func(o *redis.Options) { o.ReadTimeout = time.Minute }),
			s.NewClient(func(o *redis.Options) { o.ContextTimeoutEnabled, o.MaxRetries, o.ReadTimeout = true, -1, -2 }),
			wrappedClient{s.Client()},
		} {
			store := open(t, rdb)
			h := acquire(t, store, hold(fmt.Sprint("k", i)))
			blocked = append(blocked,
				func() error { return errorOf(store.Acquire(ctx, hold("other"))) },
				func() error { return errorOf(store.Extend(ctx, h)) },
				func() error { return release(store, h) })
		}

		s.Pause()
		defer s.Resume()
		var all sync.WaitGroup
		for _, call := range blocked {
			all.Go(func() {
				within(t, driver.TripLimit+noTimeout, func() { want(t, call(), driver.ErrUnavailable) })
			})
		}
		all.Wait()
	})
}

// behindFirewall returns a client, and a function that silently drops all data on its existing
// connections. Later connections work.
func behindFirewall(t testing.TB, s *redistest.Server) (rdb *redis.Client, forget func()) {
	proxy := s.Proxy(t)
	var addr atomic.Value
	addr.Store(proxy.Addr())
	rdb = s.NewClient(func(o *redis.Options) {
		o.PoolSize = 40
		o.Dialer = func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
			return new(net.Dialer).DialContext(ctx, network, addr.Load().(string))
		}
	})
	return rdb, func() {
		proxy.Cut()
		addr.Store(s.Addr())
	}
}

// Dropped connections delay only the callers that get them.
func TestNetwork_DroppedConnections(t *testing.T) {
	redistest.RetryIfStarved(t, func(t testing.TB) {
		rdb, forget := behindFirewall(t, redistest.Start(t))
		store := open(t, rdb)
		var wg sync.WaitGroup
		fillPool(t, rdb, 20)
		forget()
		within(t, 3*time.Second, func() {
			for i := range 200 { // steady traffic
				wg.Go(func() {
					h := hold(fmt.Sprint("k", i))
					store.Acquire(t.Context(), h)
					release(store, h)
				})
				time.Sleep(2 * time.Millisecond)
			}
			within(t, noTimeout, func() { must(t, release(store, acquire(t, store, hold("next")))) })
			wg.Wait()
		})
	})
}

// A dropped pub/sub connection is replaced within seconds.
func TestWatch_DroppedConnection(t *testing.T) {
	t.Parallel()
	rdb, forget := behindFirewall(t, redistest.Start(t))
	turns := watch(t, open(t, rdb), driver.Key{Name: "k"})
	forget()
	awaitTurn(t, turns, "")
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

// A refused connection is reported at once, and leaves nothing to roll back.
func TestNetwork_ConnectionRefused(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		s := redistest.Start(t)
		rdb := s.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })
		s.Kill()
		within(t, noTimeout, func() {
			_, err := open(t, rdb).Acquire(t.Context(), hold("k"))
			want(t, err, driver.ErrUnsent)
		})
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

// The connection breaks just as a second channel is subscribed.
func TestWatch_SubscribeOnDeadConnection(t *testing.T) {
	var dead atomic.Bool
	s := open(t, redistest.Start(t).NewClient(func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return breakingConn{conn, "second", &dead}, err
		}
	}))
	for _, key := range []string{"first", "second"} {
		watch(t, s, driver.Key{Name: key})
	}
}

// breakingConn closes itself at the first command that contains key.
type breakingConn struct {
	net.Conn
	key  string
	dead *atomic.Bool
}

func (c breakingConn) Write(b []byte) (int, error) {
	if strings.Contains(string(b), c.key) && c.dead.CompareAndSwap(false, true) {
		_ = c.Close()
	}
	return c.Conn.Write(b)
}

// Watchers are still woken after the pub/sub connection was killed or cut.
func TestWatch_ConnectionKilled(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	admin, proxy := s.Client(), s.Proxy(t)
	store := open(t, proxy.NewClient(nil))
	turns := watch(t, store, driver.Key{Name: "k"})

	for range 3 {
		must(t, admin.ClientKillByFilter(t.Context(), "TYPE", "pubsub").Err())
		awaitTurn(t, turns, "")
	}
	proxy.Cut()
	proxy.Restore()
	awaitTurn(t, turns, "")

	h, next := acquire(t, store, hold("k")), waiting(hold("k"))
	want(t, errorOf(store.Acquire(t.Context(), next)), driver.ErrNotAcquired)
	must(t, release(store, h))
	awaitTurn(t, turns, next.Turn)
}

// Close does not wait for a pub/sub connection that is dialing a hung server.
func TestClose_WhileDialing(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	dials := make(chan bool, 9)
	hang, over := context.WithTimeout(t.Context(), 20*time.Second)
	defer over()
	store := open(t, s.NewClient(func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if dials <- true; len(dials) > 1 {
				<-hang.Done()
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
	}))
	woken := make(chan string, 9)
	stop := store.Watch(driver.Key{Name: "k"}, func(turn string) { woken <- turn })
	<-woken
	stop()
	must(t, s.Client().ClientKillByFilter(t.Context(), "TYPE", "pubsub").Err())
	eventually(t, "another dial", func() bool { return len(dials) > 1 })
	must(t, store.Close())
	if hang.Err() != nil {
		t.Error("Close has waited for the dial")
	}
}

func TestClient_Closed(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	rdb := s.Client()
	store := open(t, rdb)
	h := acquire(t, store, hold("k"))
	rdb.Close()
	_, err := store.Acquire(t.Context(), hold("k"))
	want(t, err, driver.ErrClosed)
	want(t, release(store, h), driver.ErrClosed)
}

// Invalid replies neither grant a lock nor crash the process.
func TestNetwork_GarbageReplies(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup
	defer all.Wait()
	for _, reply := range []string{"", "\r\n", "+OK\r\n", "+QUEUED\r\n", ":1\r\n", "$-1\r\n", "*0\r\n", "*-1\r\n", "$4\r\nheld\r\n", "$-9\r\n",
		"$9223372036854775807\r\n", "*3\r\n*3\r\n*3\r\n", "%1\r\n+a\r\n+b\r\n", ">2\r\n+message\r\n+x\r\n", ">0\r\n", "_\r\n",
		"#t\r\n", ",1e400\r\n", "-\r\n", "-ERR\r\n", "HTTP/1.1 400 Bad Request\r\n\r\n", "\x00\x01", "-NOSCRIPT no\r\n", "-MOVED 1 node.invalid:6379\r\n", "-ASK\r\n"} {
		store := open(t, garbageClient(t, reply))
		all.Go(func() {
			_, err := store.Acquire(t.Context(), hold("k"))
			if err == nil || strings.Contains(err.Error(), "panic") {
				t.Errorf("reply %q: got %v", reply, err)
			}
		})
	}
}

// garbageClient returns a client whose server sends the same reply to every command.
func garbageClient(t *testing.T, reply string) *redis.Client {
	rdb := redis.NewClient(&redis.Options{DialerRetries: 1, Dialer: func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close()
			buffer := make([]byte, 1<<16)
			for n, err := theirs.Read(buffer); err == nil; n, err = theirs.Read(buffer) {
				for range strings.Count(string(buffer[:n]), "*") {
					next := reply
					if text := strings.ToLower(string(buffer[:n])); strings.Contains(text, "hello") || strings.Contains(text, "setinfo") {
						next = "-ERR unknown command\r\n" // lets the handshake succeed
					}
					if _, err := io.WriteString(theirs, next); err != nil {
						return
					}
				}
			}
		}()
		return ours, nil
	}})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

// The server closes the connection on a result that is too large. The work is marked as completed
// without it, and other callers are not affected.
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
					grant, err := store.Acquire(t.Context(), h)
					if err = errors.Join(err, release(store, h)); err != nil || grant.Repeated {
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

// The service uses all connections itself. The error must not claim that the caller has cancelled.
func TestPool_ExhaustedIsNotCanceled(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	var stores sync.WaitGroup
	for range 20 {
		rdb := s.NewClient(func(o *redis.Options) { o.PoolSize = 1 })
		conn := rdb.Conn()
		must(t, conn.Ping(t.Context()).Err())
		stores.Go(func() {
			defer conn.Close()
			_, err := open(t, rdb).Acquire(t.Context(), waiting(hold("k"))) // pipelines may have their own pool
			want(t, err, driver.ErrUnavailable)
			if errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want no context.Canceled", err)
			}
		})
	}
	stores.Wait()
}
