package redlock

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// maxLatency is the longest time that a call takes to reach a node.
const maxLatency = 2 * time.Millisecond

// onFakeClock runs test on a fake clock, with five enrolled nodes.
func onFakeClock(t *testing.T, test func(t *testing.T, r *RedLock, nodes []*node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		nodes, backends := newNodes(5)
		for _, n := range nodes {
			n.latency = maxLatency
		}
		r := New(backends)
		if err := r.Check(); err != nil {
			t.Fatal(err)
		}
		test(t, r, nodes)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
		time.Sleep(10 * time.Second) // let the background work finish
	})
}

// holders returns the names of the nodes at which anyone holds "k".
func holders(t *testing.T, nodes []*node) (have []string) {
	t.Helper()
	for _, n := range nodes {
		info, err := n.memory().Inspect(t.Context(), driver.Key{Name: "k"})
		if err != nil {
			t.Fatal(err)
		}
		if info.Held {
			have = append(have, n.name)
		}
	}
	return have
}

func mustAcquire(t *testing.T, r *RedLock, h *driver.Hold) {
	t.Helper()
	grant, err := r.Acquire(t.Context(), *h)
	if err != nil {
		t.Fatal(err)
	}
	h.Fence = grant.Fence
	time.Sleep(2 * maxLatency) // for the nodes that were not waited for
}

// attempt requests "k" as the engine does: after ErrUnavailable it releases what it may have got.
func attempt(r *RedLock) error {
	h := hold("k")
	_, err := r.Acquire(context.Background(), h)
	if errors.Is(err, driver.ErrUnavailable) {
		_, _ = r.Release(context.Background(), h, driver.After{})
	}
	return err
}

func mustRefuse(t *testing.T, r *RedLock) {
	t.Helper()
	if err := attempt(r); !errors.Is(err, driver.ErrNotAcquired) {
		t.Fatalf("got %v", err)
	}
}

// newEnrolled returns a RedLock whose nodes have been probed.
func newEnrolled(t testing.TB, nodes []Node, opts ...Option) *RedLock {
	t.Helper()
	r := New(nodes, opts...)
	if err := r.Check(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

// clients returns new clients of the servers, as another process would have.
func clients(servers []*redistest.Server) (all []redis.UniversalClient) {
	for _, s := range servers {
		all = append(all, s.Client())
	}
	return all
}

// silentMaster returns the port of a listener that never replies. Its replicas receive nothing.
func silentMaster(t testing.TB) int {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().(*net.TCPAddr).Port
}

// newOnServers returns a RedLock with a long node timeout, for servers that share a busy machine.
func newOnServers(t testing.TB, servers []*redistest.Server, opts ...Option) *RedLock {
	t.Helper()
	return newEnrolled(t, Redis(clients(servers)), append([]Option{WithNodeTimeout(time.Second)}, opts...)...)
}

// eventually polls until try returns nil. If it never does, the test's log has its last error.
func eventually(t testing.TB, try func() error) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Log(err)
		}
	}()

	testwait.Until(t, "no error", func() bool {
		if err = try(); err != nil {
			time.Sleep(10 * time.Millisecond) // each try is a burst of calls to the servers
		}
		return err == nil
	})
}
