package redisconn

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// idleConns finds the pool for pipelines by the name of a field, which a release may change. Only
// go-redis 9.24 and newer has that pool by default.
func TestIdleConns_CountsEveryPool(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).NewClient(nil)

	pipeline := rdb.Pipeline()
	ofPipeline := pipeline.ClientID(t.Context())
	if _, err := pipeline.Exec(t.Context()); err != nil {
		t.Fatal(err)
	}
	ofCommand, err := rdb.ClientID(t.Context()).Result()
	if err != nil {
		t.Fatal(err)
	}

	opened := map[int64]bool{ofPipeline.Val(): true, ofCommand: true}
	if got := idleConns(rdb); got != len(opened) {
		t.Errorf("idleConns is %d, want the %d connections that the server has seen", got, len(opened))
	}
}

// go-redis documents the result of Options as read-only.
func TestWithoutRetries_ChangesOnlyTheClone(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).NewClient(func(o *redis.Options) { o.MaxRetries = 5 })

	if o := withoutRetries(rdb).Options(); o.MaxRetries != 0 || !o.ContextTimeoutEnabled {
		t.Errorf("the clone has MaxRetries %d and ContextTimeoutEnabled %v, want 0 and true", o.MaxRetries, o.ContextTimeoutEnabled)
	}
	if o := rdb.Options(); o.MaxRetries != 5 || o.ContextTimeoutEnabled {
		t.Errorf("the client has MaxRetries %d and ContextTimeoutEnabled %v, want 5 and false", o.MaxRetries, o.ContextTimeoutEnabled)
	}
}
