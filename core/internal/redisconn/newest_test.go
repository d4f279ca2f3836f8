//go:build goredis_newest

// These clients do not exist in older versions of go-redis, so only make newest compiles this file.

package redisconn_test

import (
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestCheck_RefusesMultiDBClient(t *testing.T) {
	t.Parallel()
	var databases []redis.MultiDBClientConfig
	for _, server := range redistest.StartN(t, 2) {
		databases = append(databases, redis.MultiDBClientConfig{Options: &redis.Options{Addr: server.Addr()}, Weight: 1})
	}
	multi, err := redis.NewMultiDBClient(t.Context(), &redis.MultiDBOptions{Clients: databases})
	must(t, err)
	defer multi.Close()
	pipeliner, err := multi.AutoPipeline()
	must(t, err)

	for _, rdb := range []redis.UniversalClient{multi, wrappedClient{multi}, pipeliner} {
		err := redisstore.New(rdb).Check()
		want(t, err, driver.ErrInvalidOption)
		wantText(t, err, "independent databases")
	}
}

// Its Process returns before the command is sent. A call that gets no reply may still be executed,
// so it must not be reported as unsent.
func TestClient_AsyncAutoPipeliner(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		server := redistest.Start(t)
		pipeliner, err := server.Client().AsyncAutoPipeline()
		must(t, err)
		store := open(t, pipeliner)
		warm(t, store)

		server.Pause()
		defer server.Resume()
		within(t, driver.TripLimit+noTimeout, func() { _, err = store.Acquire(t.Context(), waiting(hold("k"))) })
		if !driver.IsOutage(err) || errors.Is(err, driver.ErrUnsent) {
			t.Errorf("got %v, want an outage after the command was sent", err)
		}
	})
}
