package redisstore_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// calls returns how often a server was given a command.
func calls(rdb *redis.Client, command string) int {
	stats := rdb.Info(context.Background(), "commandstats").Val()
	found := regexp.MustCompile(`cmdstat_` + command + `:calls=(\d+)`).FindStringSubmatch(stats)
	if found == nil {
		return 0
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

// A reply that is lost is asked for again, and each command has been carried out once in the end.
func TestLostReplies(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := redistest.Start(t)
	admin, proxy := s.Client(), s.Proxy(t)
	store := open(t, proxy.NewClient(nil))
	must(t, release(store, acquire(t, store, hold("warm"))))
	losing := func(f func() error) {
		t.Helper()
		proxy.CutReplies()
		healed := time.AfterFunc(700*time.Millisecond, proxy.Restore)
		defer healed.Stop()
		within(t, driver.TripLimit, func() { must(t, f()) })
		eventually(t, "a proxy that works", func() bool { return !healed.Stop() })
	}
	for _, after := range []driver.After{{}, {Keep: time.Minute, Result: []byte("answer")}} {
		for _, kind := range []driver.Kind{driver.Exclusive, driver.Shared} {
			h := hold(fmt.Sprint(kind, after.Keep))
			h.Kind = kind
			losing(func() error {
				grant, err := store.Acquire(ctx, h)
				if !grant.Repeated {
					t.Error("the grant does not say that it was asked for twice")
				}
				return err
			})
			losing(func() error { _, err := store.Extend(ctx, h); return err })
			losing(func() error { _, err := store.Release(ctx, h, after); return err })
			if kept := admin.Exists(ctx, h.Key.Name).Val() == 1; kept != (after.Keep > 0) {
				t.Errorf("released with %+v, kept: %v", after, kept)
			}
		}
	}
}

// The first try is lost, and the key before the second: the engine has to learn that nothing was kept.
func TestCompletionMeetsAnEmptyServer(t *testing.T) {
	server := redistest.Start(t)
	proxy := server.Proxy(t)
	s := open(t, proxy.NewClient(nil))
	h := acquire(t, s, hold("k"))
	proxy.Cut()
	answer := make(chan error)
	go func() {
		_, err := s.Release(t.Context(), h, driver.After{Keep: time.Minute})
		answer <- err
	}()
	must(t, server.Client().FlushAll(t.Context()).Err())
	proxy.Restore()
	want(t, <-answer, driver.ErrGone)
}

// No call lasts longer than a trip may, whatever the client's own settings say.
func TestServerHangs(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := redistest.Start(t)
	type wrapper struct{ redis.UniversalClient }
	for _, rdb := range []redis.UniversalClient{
		s.NewClient(func(o *redis.Options) { o.ReadTimeout = time.Minute }), wrapper{s.Client()},
		s.NewClient(func(o *redis.Options) { o.ContextTimeoutEnabled, o.MaxRetries, o.ReadTimeout = true, -1, -2 }),
	} {
		store := open(t, rdb)
		h := acquire(t, store, hold("k"))
		s.Pause()
		var wg sync.WaitGroup
		for _, f := range []func() error{
			func() error { _, err := store.Acquire(ctx, hold("other")); return err },
			func() error { _, err := store.Extend(ctx, h); return err },
			func() error { return release(store, h) },
		} {
			wg.Go(func() {
				within(t, driver.TripLimit+notHeldUp, func() { want(t, f(), driver.ErrUnavailable) })
			})
		}
		wg.Wait()
		s.Resume()
		for _, name := range []string{"k", "other"} {
			eventually(t, "a free key", func() bool { return store.ForceRelease(ctx, driver.Key{Name: name}) == nil })
		}
	}
}

// forgetful returns a client, and what has a firewall forget all connections that it has by then: nothing comes through any more,
// and nobody is told. Connections that are made later are well.
func forgetful(t *testing.T, s *redistest.Server) (rdb *redis.Client, forget func()) {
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

// Connections that a firewall has forgotten hold up those who are given them, and nobody else.
func TestForgottenConnections(t *testing.T) {
	t.Parallel()
	rdb, forget := forgetful(t, redistest.Start(t))
	store := open(t, rdb)
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() { rdb.BLPop(t.Context(), 200*time.Millisecond, "nothing") })
	}
	wg.Wait()
	if idle := rdb.PoolStats().IdleConns; idle < 20 {
		t.Fatalf("%d idle connections, want 20", idle)
	}
	forget()
	within(t, 3*time.Second, func() {
		for i := range 200 { // as from a service with some traffic
			wg.Go(func() { store.Acquire(t.Context(), hold(fmt.Sprint("k", i))) })
			time.Sleep(2 * time.Millisecond)
		}
		within(t, notHeldUp, func() { must(t, release(store, acquire(t, store, hold("next")))) })
		wg.Wait()
	})
}

// So does a subscription that was forgotten: who watches is woken again within seconds.
func TestForgottenSubscription(t *testing.T) {
	t.Parallel()
	rdb, forget := forgetful(t, redistest.Start(t))
	woken := make(chan string, 100)
	defer open(t, rdb).Watch(driver.Key{Name: "k"}, func(turn string) { woken <- turn })()
	<-woken
	forget()
	select {
	case <-woken:
	case <-time.After(15 * time.Second):
		t.Error("nobody noticed")
	}
}

// A crowd of readers, or of permits, gets in at once, also when the server is not next door.
func TestCrowdAtADistance(t *testing.T) {
	t.Parallel()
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
}

// Nothing listens: that is told at once, and nothing has to be taken back.
func TestNothingListens(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	rdb := s.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })
	s.Kill()
	within(t, notHeldUp, func() {
		_, err := open(t, rdb).Acquire(t.Context(), hold("k"))
		want(t, err, driver.ErrUnsent)
	})
}

// A port that takes connections and never says a word, as one without TLS does to rediss://.
func TestNobodyAnswers(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	rdb := s.NewClient(func(o *redis.Options) { o.TLSConfig = &tls.Config{InsecureSkipVerify: true} })
	within(t, driver.TripLimit+notHeldUp, func() {
		_, err := open(t, rdb).Acquire(t.Context(), hold("k"))
		want(t, err, driver.ErrUnavailable)
	})
}

// A server that has lost its scripts, as after a failover, is sent them again; one that knows them is not.
func TestScriptsAreForgotten(t *testing.T) {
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
	taught := calls(rdb, "eval")
	for range 50 {
		round()
	}
	if n := calls(rdb, "eval") - taught; n != 0 {
		t.Errorf("%d scripts were sent as a whole to a server that knows them", n)
	}
}

// A connection turns out to be dead just when a second key is to be heard of.
func TestSubscribeOnADeadConnection(t *testing.T) {
	var dead atomic.Bool
	s := open(t, redistest.Start(t).NewClient(func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return deadFor{conn, "second", &dead}, err
		}
	}))
	for _, key := range []string{"first", "second"} {
		heard := make(chan string, 9)
		defer s.Watch(driver.Key{Name: key}, func(turn string) { heard <- turn })()
		within(t, 5*time.Second, func() { <-heard })
	}
}

// deadFor is a connection that breaks at the first command about key.
type deadFor struct {
	net.Conn
	key  string
	dead *atomic.Bool
}

func (c deadFor) Write(b []byte) (int, error) {
	if strings.Contains(string(b), c.key) && c.dead.CompareAndSwap(false, true) {
		_ = c.Close()
	}
	return c.Conn.Write(b)
}

// Whoever watches is woken though the subscription's connection was killed, or has gone silent.
func TestSubscriptionIsKilled(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := redistest.Start(t)
	admin, proxy := s.Client(), s.Proxy(t)
	store := open(t, proxy.NewClient(nil))
	woken := make(chan string, 100)
	defer store.Watch(driver.Key{Name: "k"}, func(turn string) { woken <- turn })()
	hears := func() {
		t.Helper()
		select {
		case <-woken:
		case <-time.After(15 * time.Second):
			t.Fatal("nobody was woken")
		}
	}
	hears()
	for range 3 {
		must(t, admin.ClientKillByFilter(ctx, "TYPE", "pubsub").Err())
		hears()
	}
	proxy.Cut()
	time.AfterFunc(time.Second, proxy.Restore)
	hears()
	h, next := acquire(t, store, hold("k")), waiting(hold("k"))
	_, err := store.Acquire(ctx, next)
	want(t, err, driver.ErrNotAcquired)
	must(t, release(store, h))
	for turn := ""; turn != next.Turn; {
		select {
		case turn = <-woken:
		case <-time.After(5 * time.Second):
			t.Fatal("the first in line was not named")
		}
	}
}

// The subscription is being dialled anew, and the server does not answer. Whoever closes the store does not wait for that.
func TestCloseWhileTheSubscriptionIsDialled(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	dials := make(chan bool, 9)
	hang, over := context.WithTimeout(t.Context(), 5*time.Second)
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
	within(t, time.Second, func() { must(t, store.Close()) })
}

func TestClientIsClosed(t *testing.T) {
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

// Servers that are out of their minds give no lock, and end no program.
func TestHostileReplies(t *testing.T) {
	for _, reply := range []string{"", "\r\n", "+OK\r\n", "+QUEUED\r\n", ":1\r\n", "$-1\r\n", "*0\r\n", "*-1\r\n", "$4\r\nheld\r\n", "$-9\r\n",
		"$9223372036854775807\r\n", "*3\r\n*3\r\n*3\r\n", "%1\r\n+a\r\n+b\r\n", ">2\r\n+message\r\n+x\r\n", ">0\r\n", "_\r\n",
		"#t\r\n", ",1e400\r\n", "-\r\n", "-ERR\r\n", "HTTP/1.1 400 Bad Request\r\n\r\n", "\x00\x01", "-NOSCRIPT no\r\n", "-MOVED 1 127.0.0.1:1\r\n", "-ASK\r\n"} {
		t.Run(strconv.Quote(reply), func(t *testing.T) {
			t.Parallel()
			store := open(t, hostile(t, reply))
			_, err := store.Acquire(t.Context(), hold("k"))
			if err == nil || strings.Contains(err.Error(), "panic") {
				t.Errorf("acquire: %v", err)
			}
		})
	}
}

// hostile returns a client of a server that answers every command in the same words.
func hostile(t *testing.T, reply string) *redis.Client {
	rdb := redis.NewClient(&redis.Options{DialerRetries: 1, Dialer: func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() {
			defer theirs.Close()
			buffer := make([]byte, 1<<16)
			for n, err := theirs.Read(buffer); err == nil; n, err = theirs.Read(buffer) {
				for range strings.Count(string(buffer[:n]), "*") {
					answer := reply
					if text := strings.ToLower(string(buffer[:n])); strings.Contains(text, "hello") || strings.Contains(text, "setinfo") {
						answer = "-ERR unknown command\r\n" // else no connection stands
					}
					if _, err := io.WriteString(theirs, answer); err != nil {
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

// A server breaks off a connection on which an answer comes that is too large for it. That is between the two of them.
func TestATooLargeAnswerHarmsNobodyElse(t *testing.T) {
	t.Parallel()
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
					t.Errorf("another's commands are lost: %v", err)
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
		if busy := (*driver.NotAcquiredError)(nil); !errors.As(err, &busy) || !busy.Completed || busy.Result != nil {
			t.Errorf("got %v, want completed without a result", err)
		}
	}
	done()
	others.Wait()
}

// The service itself has all connections in use. It is not told that a caller has gone, who waits for the answer.
func TestNoConnectionIsNoCancellation(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	var stores sync.WaitGroup
	for range 20 {
		rdb := s.NewClient(func(o *redis.Options) { o.PoolSize = 1 })
		conn := rdb.Conn()
		must(t, conn.Ping(t.Context()).Err())
		stores.Go(func() {
			defer conn.Close()
			_, err := open(t, rdb).Acquire(t.Context(), hold("k"))
			want(t, err, driver.ErrUnavailable)
			if errors.Is(err, context.Canceled) {
				t.Errorf("nobody has cancelled anything: %v", err)
			}
		})
	}
	stores.Wait()
}

// To set up a connection takes some round trips. Where those are slow it takes longer than a reply is waited for, and works all the same.
func TestFarServer(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	proxy := s.Proxy(t)
	proxy.Latency(200 * time.Millisecond)
	store := open(t, proxy.NewClient(nil))
	eventually(t, "a lock", func() bool {
		_, err := store.Acquire(t.Context(), hold(fmt.Sprint(time.Now())))
		return err == nil
	})
}
