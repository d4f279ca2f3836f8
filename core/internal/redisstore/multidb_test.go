//go:build goredis_newest

package redisstore_test

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// The type exists since go-redis 9.24, so only make newest compiles this file.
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
