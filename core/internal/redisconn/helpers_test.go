package redisconn_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/storetest"
)

// The shared helpers, under short names.
var (
	acquire         = storetest.Acquire
	awaitTurn       = storetest.AwaitTurn
	calls           = storetest.Calls
	clientWithACL   = storetest.ClientWithACL
	demote          = storetest.Demote
	eventually      = storetest.Eventually
	forbidOutage    = storetest.ForbidOutage
	hold            = storetest.Hold
	isDryRun        = storetest.IsDryRun
	must            = storetest.Must
	mustStillHold   = storetest.MustStillHold
	offlineClient   = storetest.OfflineClient
	release         = storetest.Release
	runConcurrently = storetest.RunConcurrently
	usedAsItIs      = storetest.UsedAsItIs
	waiting         = storetest.Waiting
	want            = storetest.Want
	wantExcluded    = storetest.WantExcluded
	wantHigherFence = storetest.WantHigherFence
	wantText        = storetest.WantText
	warm            = storetest.Warm
	watch           = storetest.Watch
	within          = storetest.Within
)

type timedTests = storetest.TimedTests

// open returns a store that is closed when the test ends.
func open(t testing.TB, rdb redis.UniversalClient) *redisstore.Store {
	s := redisstore.New(rdb)
	must(t, s.Check())
	t.Cleanup(func() { s.Close() })
	return s
}

// noTimeout bounds a call that must not run into the reply timeout of 500 ms.
const noTimeout = 450 * time.Millisecond

var discardLogger = slog.New(slog.DiscardHandler)

// wrappedClient hides the type of a client.
type wrappedClient struct{ redis.UniversalClient }

// limiter is a [redis.Limiter] that returns err for every call.
type limiter struct{ err error }

func (l limiter) Allow() error     { return l.err }
func (limiter) ReportResult(error) {}

func errorOf[T any](_ T, err error) error { return err }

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
	return x < major || (x == major && y < minor)
}

// allSlotsAt returns the slots of a Cluster with one master.
func allSlotsAt(addr string) []redis.ClusterSlot {
	return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: addr}}}}
}
