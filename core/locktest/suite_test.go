package locktest_test

import (
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func TestLocal(t *testing.T) {
	t.Parallel() // the suites wait more than they work
	locktest.Run(t, func(*testing.T) core.Backend { return core.Local() })
}

func TestRedis(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	locktest.Run(t, func(t *testing.T) core.Backend {
		if err := server.Client().FlushAll(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
		return core.Redis(server.NewClient(nil))
	})
}
