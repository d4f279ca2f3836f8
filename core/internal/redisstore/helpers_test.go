package redisstore_test

import (
	"testing"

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

// wrappedClient hides the type of a client.
type wrappedClient struct{ redis.UniversalClient }

func errorOf[T any](_ T, err error) error { return err }
