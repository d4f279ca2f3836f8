package redisstore_test

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// hold returns an exclusive hold by a new owner.
func hold(name string) driver.Hold {
	owner := make([]byte, 16)
	rand.Read(owner)
	return driver.Hold{Key: driver.Key{Name: name}, Owner: hex.EncodeToString(owner), TTL: time.Minute, Since: time.Now(), Label: "test"}
}

func waiting(h driver.Hold) driver.Hold {
	h.Turn = h.Owner[:16]
	return h
}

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
	if !errors.Is(err, target) {
		t.Errorf("got error %v, want %v", err, target)
	}
}

// acquire returns h as granted.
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

// eventually polls until ok, for at most 20 s.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never: %s", what)
		}
	}
}

// notHeldUp is less than the 500 ms for which a reply is waited for, and as much of them as a busy machine can be given.
const notHeldUp = 450 * time.Millisecond

// within fails the test when f takes longer than limit.
func within(t testing.TB, limit time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took > limit {
		t.Errorf("it took %v, want %v at most", took, limit)
	}
}

// as returns a client for a user with these rights only.
func as(t *testing.T, s *redistest.Server, name string, rules ...string) *redis.Client {
	t.Helper()
	s.SetUser(name, append([]string{"reset", "resetchannels", "on", ">pass"}, rules...)...)
	return s.NewClient(func(o *redis.Options) { o.Username, o.Password = name, "pass" })
}

// offlineClient returns a client that cannot connect, for tests in which a hook plays the server.
// Its settings make the store use it unchanged, so that the hook applies.
func offlineClient(t *testing.T, poolSize int) *redis.Client {
	rdb := redis.NewClient(&redis.Options{
		ContextTimeoutEnabled: true, MaxRetries: -1, PoolSize: poolSize,
		Dialer: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("offline") },
	})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

// isDryRun reports whether cmds are those with which the store examines the client's hooks.
func isDryRun(cmds []redis.Cmder) bool {
	return strings.Contains(fmt.Sprint(cmds[0].Args()), "latchkit~none")
}
