package locktest_test

import (
	"context"
	"flag"
	"log/slog"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

var allBackends = flag.Bool("locktest.all", false, "run the suite on every backend")

func TestMain(m *testing.M) { leakcheck.Main(m) }

// newBackend is the argument of locktest.Run.
type newBackend = func(t *testing.T) core.Backend

func TestRun(t *testing.T) {
	// The suite mostly waits, so all backends run at once. t.Parallel would allow one per CPU.
	var suites sync.WaitGroup
	defer suites.Wait()

	suites.Go(func() { t.Run("Polling", testPolling) })
	for _, c := range []struct {
		name   string
		always bool
		start  func(t *testing.T) newBackend
	}{
		{"Local", true, inMemory(core.Local)},
		{"Redis", true, oneServer(core.Redis)},
		{"Timestamp", true, oneServer(core.Timestamp)},
		{"RedLock", true, redLock},
		{"Sentinel", false, sentinel},
		{"Cluster", false, cluster},
		{"Fallback", false, oneServer(func(rdb redis.UniversalClient) core.Backend { return fallback.Wrap(core.Redis(rdb)) })},
		{"FallbackInOutage", false, func(*testing.T) newBackend { return fallbackInOutage }},
		{"Minimal", false, inMemory(func() core.Backend { return minimal{core.Local()} })},
	} {
		suites.Go(func() {
			t.Run(c.name, func(t *testing.T) {
				if !c.always && !*allBackends {
					t.Skip("needs -locktest.all")
				}
				locktest.Run(t, c.start(t))
			})
		})
	}
}

func inMemory(backend func() core.Backend) func(*testing.T) newBackend {
	return func(*testing.T) newBackend {
		return func(*testing.T) core.Backend { return backend() }
	}
}

func oneServer(backend func(redis.UniversalClient) core.Backend) func(*testing.T) newBackend {
	return func(t *testing.T) newBackend {
		server := redistest.Start(t)
		return func(t *testing.T) core.Backend { return backend(flushed(t, server.Client())) }
	}
}

func redLock(t *testing.T) newBackend {
	servers := redistest.StartN(t, 3)
	return func(t *testing.T) core.Backend {
		var nodes []redis.UniversalClient
		for _, server := range servers {
			nodes = append(nodes, flushed(t, server.Client()))
		}
		return core.RedLock(nodes)
	}
}

func sentinel(t *testing.T) newBackend {
	set := redistest.StartSentinel(t, 1, 1)
	return func(t *testing.T) core.Backend { return core.Redis(flushed(t, set.Client())) }
}

func cluster(t *testing.T) newBackend {
	c := redistest.StartCluster(t, 3, 0)
	return func(t *testing.T) core.Backend {
		for _, master := range c.Nodes() {
			flushed(t, master.Client())
		}
		return core.Redis(c.Client())
	}
}

// flushed empties the server of rdb for one subtest, and closes rdb when that ends. Otherwise a
// RedLock that is still calling a slow node would take the next flush for a loss of data, and
// quarantine the nodes of the next subtest.
func flushed(t *testing.T, rdb *redis.Client) *redis.Client {
	t.Helper()
	t.Cleanup(func() { _ = rdb.Close() })
	if err := rdb.FlushAll(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	return rdb
}

// minimal is a backend with exclusive locks only, and without the optional interfaces.
type minimal struct{ core.Backend }

func (m minimal) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Kind != driver.Exclusive || h.Fair || h.Join != "" {
		return driver.Grant{}, driver.Invalid("Acquire", h.Kind, "a plain exclusive lock")
	}
	grant, err := m.Backend.Acquire(ctx, h)
	grant.Alone = true
	return grant, err
}

// unreachable is a backend that is always down.
type unreachable struct{ core.Backend }

func (unreachable) Acquire(context.Context, driver.Hold) (driver.Grant, error) {
	return driver.Grant{}, driver.ErrUnsent
}

// fallbackInOutage returns a fallback whose breaker is open.
func fallbackInOutage(t *testing.T) core.Backend {
	backend := fallback.Wrap(unreachable{core.Local()}, fallback.WithLogger(slog.New(slog.DiscardHandler)))
	h := driver.Hold{Key: driver.Key{Name: "opens the breaker"}, Owner: driver.NewOwner(), TTL: core.DefaultTTL}
	if _, err := backend.Acquire(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	if _, err := backend.Release(t.Context(), h, driver.After{}); err != nil {
		t.Fatal(err)
	}
	return backend
}
