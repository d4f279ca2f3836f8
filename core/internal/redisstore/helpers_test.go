package redisstore_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// hold returns an exclusive hold with a new owner.
func hold(name string) driver.Hold {
	return driver.Hold{Key: driver.Key{Name: name}, Owner: driver.NewOwner(), TTL: time.Minute, Since: time.Now(), Label: "test"}
}

// waiting returns h with a ticket for the wait queue.
func waiting(h driver.Hold) driver.Hold {
	h.Turn = h.Owner[:16]
	return h
}

// open returns a store that is closed when the test ends.
func open(t testing.TB, rdb redis.UniversalClient) *redisstore.Store {
	s := redisstore.New(rdb)
	must(t, s.Check())
	t.Cleanup(func() { s.Close() })
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func want(t testing.TB, err, target error) {
	t.Helper()
	if errors.Is(target, driver.ErrInconclusive) {
		forbidOutage(t, err)
	}
	if !errors.Is(err, target) {
		t.Errorf("got error %v, want %v", err, target)
	}
}

// forbidOutage checks the error of a call to a healthy server. An outage fails even on a busy
// machine, because it would let a fallback grant locks that other processes hold.
func forbidOutage(t testing.TB, err error) {
	t.Helper()
	if driver.IsOutage(err) {
		redistest.Strict(t).Errorf("outage reported for a healthy server: %v", err)
	}
}

// wantExcluded expects err to refuse a key that is held. A grant fails even on a busy machine.
func wantExcluded(t testing.TB, err error) {
	t.Helper()
	if err == nil {
		redistest.Strict(t).Error("two holders")
		return
	}
	want(t, err, driver.ErrNotAcquired)
}

// mustStillHold is must for a call on a hold that has not ended. A loss fails even on a busy machine.
func mustStillHold(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, driver.ErrLost) {
		redistest.Strict(t).Errorf("a valid hold was reported as lost: %v", err)
	}
	must(t, err)
}

// wantHigherFence expects the fencing token to have grown, even on a busy machine.
func wantHigherFence(t testing.TB, next, previous int64) {
	t.Helper()
	if next <= previous {
		redistest.Strict(t).Errorf("fence %d after %d", next, previous)
	}
}

// acquire returns h with its fencing token.
func acquire(t testing.TB, s driver.Backend, h driver.Hold) driver.Hold {
	t.Helper()
	grant, err := s.Acquire(context.Background(), h)
	must(t, err)
	h.Fence = grant.Fence
	return h
}

func release(s driver.Backend, h driver.Hold) error {
	_, err := s.Release(context.Background(), h, driver.After{})
	return err
}

// eventually polls until ok, for at most 20 s. It pauses long enough for ok to call a server.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for: %s", what)
		}
	}
}

// noTimeout bounds a call that must not run into the reply timeout of 500 ms.
const noTimeout = 450 * time.Millisecond

// within fails the test when f takes longer than limit.
func within(t testing.TB, limit time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took > limit {
		t.Errorf("it took %v, want %v at most", took, limit)
	}
}

// clientWithACL returns a client for a user with only these ACL rules.
func clientWithACL(t testing.TB, s *redistest.Server, name string, rules ...string) *redis.Client {
	t.Helper()
	s.SetUser(name, append([]string{"reset", "resetchannels", "on", ">pass"}, rules...)...)
	return s.NewClient(func(o *redis.Options) { o.Username, o.Password = name, "pass" })
}

// offlineClient returns a client that cannot connect, for tests in which a hook plays the server.
// Its settings make the store use it unchanged, so that the hook applies.
func offlineClient(t *testing.T, poolSize int) *redis.Client {
	rdb := redis.NewClient(&redis.Options{
		ContextTimeoutEnabled: true, MaxRetries: -1, PoolSize: poolSize,
		Dialer: dialNothing,
	})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

func dialNothing(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("offline")
}

// isDryRun reports whether cmds are those with which the store examines the client's hooks.
func isDryRun(cmds []redis.Cmder) bool {
	return strings.Contains(fmt.Sprint(cmds[0].Args()), "latchkit~none")
}

var discardLogger = slog.New(slog.DiscardHandler)

// wrappedClient hides the type of a client.
type wrappedClient struct{ redis.UniversalClient }

// limiter is a [redis.Limiter] that returns err for every call.
type limiter struct{ err error }

func (l limiter) Allow() error     { return l.err }
func (limiter) ReportResult(error) {}

func errorOf[T any](_ T, err error) error { return err }

func wantText(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one that contains %q", err, text)
	}
}

// timedTests are subtests, by name, whose outcome depends on real timeouts.
type timedTests map[string]func(t testing.TB)

// runConcurrently runs subtests that mostly wait, more at once than -parallel would allow.
func runConcurrently(t *testing.T, tests timedTests) {
	var all sync.WaitGroup
	for name, test := range tests {
		all.Go(func() { t.Run(name, func(t *testing.T) { redistest.RetryIfStarved(t, test) }) })
	}
	all.Wait()
}

// warm makes the store connect and the server load the scripts.
func warm(t testing.TB, s driver.Backend) {
	t.Helper()
	h := acquire(t, s, hold(driver.NewOwner()))
	must(t, errorOf(s.Extend(context.Background(), h)))
	must(t, release(s, h))
}

// fillPool leaves n idle connections in the client's pool.
func fillPool(t testing.TB, rdb *redis.Client, n int) {
	t.Helper()
	for range n {
		conn := rdb.Conn()
		defer conn.Close()
		must(t, conn.Ping(t.Context()).Err())
	}
}

func goRedisBefore(major, minor int) bool {
	var x, y int
	fmt.Sscanf(redis.Version(), "%d.%d", &x, &y)
	return x < major || x == major && y < minor
}

// watch subscribes to the releases of key, and returns once that has taken effect. The channel
// receives the turn of each later wake-up.
func watch(t testing.TB, s driver.Backend, key driver.Key) <-chan string {
	t.Helper()
	turns := make(chan string, 100)
	t.Cleanup(s.Watch(key, func(turn string) { turns <- turn }))
	awaitTurn(t, turns, "")
	return turns
}

// awaitTurn waits for a wake-up with the given turn, and ignores others.
func awaitTurn(t testing.TB, turns <-chan string, turn string) {
	t.Helper()
	for timeout := time.After(20 * time.Second); ; {
		select {
		case got := <-turns:
			if got == turn {
				return
			}
		case <-timeout:
			t.Fatalf("no wake-up for the turn %q", turn)
		}
	}
}

// calls returns how often the server has executed a command.
func calls(rdb *redis.Client, command string) (n int) {
	stats := rdb.InfoMap(context.Background(), "commandstats").Item("Commandstats", "cmdstat_"+command)
	fmt.Sscanf(stats, "calls=%d", &n)
	return n
}

func demote(t testing.TB, server, master *redistest.Server) {
	t.Helper()
	must(t, server.Client().Do(t.Context(), "REPLICAOF", "127.0.0.1", master.Port()).Err())
}

// allSlotsAt returns the slots of a Cluster with one master.
func allSlotsAt(addr string) []redis.ClusterSlot {
	return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: addr}}}}
}
