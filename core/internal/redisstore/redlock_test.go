package redisstore_test

import (
	"testing"

	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// A RedLock has to know how long a probe of its healthy node takes.
func TestNewNode_ProbesAfterFirstGrant(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		rdb := redistest.Start(t).Client()
		before := calls(rdb, "ping")
		acquire(t, redisstore.NewNode(rdb, 0, 3), hold("k"))
		eventually(t, "a probe", func() bool { return calls(rdb, "ping") > before })
	})
}
