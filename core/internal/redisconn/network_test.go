package redisconn_test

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
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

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

// go-redis 9.22 and older subscribe to a sentinel again if the Dialer runs after the client was
// closed, and nothing ends that subscription. So the store's own dials must end first.
func TestClose_WaitsForSentinelDials(t *testing.T) {
	t.Parallel()
	const distance = 100 * time.Millisecond
	set := redistest.StartSentinel(t, 0, 1)
	master := set.Master().Addr()

	// start returns a store whose pool has a connection. The store's own dials of the master call delay.
	start := func(t testing.TB, delay func()) (_ *redisstore.Store, dialed *atomic.Bool) {
		var isWarm atomic.Bool
		dialed = new(atomic.Bool)
		rdb := set.NewClient(func(o *redis.FailoverOptions) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == master && isWarm.Load() {
					delay()
					defer dialed.Store(true)
				}
				return new(net.Dialer).DialContext(ctx, network, addr)
			}
		})
		// In go-redis 9.24, commands and pipelines have separate pools.
		must(t, rdb.Ping(t.Context()).Err())
		_, err := rdb.Pipelined(t.Context(), func(p redis.Pipeliner) error { return p.Ping(t.Context()).Err() })
		must(t, err)
		isWarm.Store(true)
		return open(t, rdb), dialed
	}

	tests := timedTests{}
	for name, beginDial := range map[string]func(testing.TB, *redisstore.Store){
		"the master's address": func(t testing.TB, s *redisstore.Store) { acquire(t, s, hold(driver.NewOwner())) },
		"a probe":              func(_ testing.TB, s *redisstore.Store) { s.StartProbe() },
	} {
		tests[name] = func(t testing.TB) {
			store, dialed := start(t, func() { time.Sleep(distance) })
			beginDial(t, store)
			must(t, store.Close())
			if !dialed.Load() {
				t.Error("Close has returned before the dial ended")
			}
		}
		tests[name+" hangs"] = func(t testing.TB) {
			store, _ := start(t, func() { <-t.Context().Done() })
			beginDial(t, store)
			within(t, 500*time.Millisecond+noTimeout, func() { must(t, store.Close()) })
		}
	}
	runConcurrently(t, tests)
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

// go-redis 9.17 marks no command of a pipeline if it cannot set the deadline for the replies.
func TestNetwork_ClosedBetweenWriteAndRead(t *testing.T) {
	var closed atomic.Bool
	store := open(t, redistest.Start(t).NewClient(func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return closingConn{conn, "PTTL", &closed}, err
		}
	}))
	h := hold("k")
	grant, err := store.Acquire(t.Context(), h)
	must(t, err)
	if !closed.Load() || !grant.Repeated {
		t.Errorf("closed %v, repeated %v, want both", closed.Load(), grant.Repeated)
	}
	must(t, release(store, h))
}

// closingConn closes itself just after it has written the first command that contains text.
type closingConn struct {
	net.Conn
	text   string
	closed *atomic.Bool
}

func (c closingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if strings.Contains(string(b), c.text) && c.closed.CompareAndSwap(false, true) {
		_ = c.Close()
	}
	return n, err
}
