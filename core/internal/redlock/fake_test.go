package redlock

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/memory"
)

// node is an in-memory Node that can be paused, can lose its data, and has its own clock.
type node struct {
	name    string
	clock   time.Duration // ahead of this process's
	latency time.Duration // how long it may take to reach it

	mu         sync.Mutex
	store      *memory.Store
	server     string
	epoch      int
	enrolled   bool
	quarantine time.Time
	stopped    chan struct{} // closed when it resumes; nil while it runs
}

func newNode(i int) *node {
	n := &node{name: fmt.Sprint("node", i), server: fmt.Sprint("server", i)}
	n.loseData()
	return n
}

// newNodes returns nodes that have not been enrolled yet.
func newNodes(n int) (nodes []*node, backends []Node) {
	for i := range n {
		nodes = append(nodes, newNode(i))
		backends = append(backends, nodes[i])
	}
	return nodes, backends
}

func (n *node) loseData() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.store = memory.New()
	n.store.Now = func() time.Time { return time.Now().Add(n.clock) }
	n.epoch++
	n.enrolled = false
}

func (n *node) stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stopped = make(chan struct{})
}

func (n *node) resume() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.stopped)
	n.stopped = nil
}

// at calls do once the node runs. The caller times out after a while, but do is still called later.
func (n *node) at(do func(s *memory.Store)) error {
	time.Sleep(rand.N(n.latency + 1))
	n.mu.Lock()
	stopped := n.stopped
	n.mu.Unlock()
	if stopped == nil {
		do(n.memory())
		return nil
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		<-stopped
		do(n.memory())
	}()
	select {
	case <-done:
		return nil
	case <-time.After(driver.TripLimit):
		return fmt.Errorf("%w: %s hangs", driver.ErrUnavailable, n.name)
	}
}

func (n *node) memory() *memory.Store {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.store
}

func (n *node) Name() string { return n.name }
func (n *node) Close() error { return nil }

type result struct {
	grant  driver.Grant
	others bool
	info   driver.Info
	memory Memory
	err    error
}

// do calls f at the node, and discards its result after a timeout.
func (n *node) do(f func(s *memory.Store) result) result {
	in := make(chan result, 1)
	if err := n.at(func(s *memory.Store) { in <- f(s) }); err != nil {
		return result{err: err}
	}
	return <-in
}

func (n *node) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	r := n.do(func(s *memory.Store) (r result) {
		if r.grant, r.err = s.Acquire(ctx, h); r.err != nil {
			return r
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if !n.enrolled {
			r.err = ErrForgot
		} else if left := time.Until(n.quarantine); left > 0 {
			r.err = &driver.QuarantineError{RetryAfter: left}
		}
		return r
	})
	return r.grant, r.err
}

func (n *node) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	r := n.do(func(s *memory.Store) (r result) {
		r.grant, r.err = s.Extend(ctx, h)
		return r
	})
	return r.grant, r.err
}

func (n *node) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	r := n.do(func(s *memory.Store) (r result) {
		r.others, r.err = s.Release(ctx, h, after)
		return r
	})
	return r.others, r.err
}

func (n *node) Watch(key driver.Key, wake func(string)) func() { return n.memory().Watch(key, wake) }

func (n *node) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	r := n.do(func(s *memory.Store) (r result) {
		r.info, r.err = s.Inspect(ctx, key)
		return r
	})
	return r.info, r.err
}

func (n *node) ForceRelease(ctx context.Context, key driver.Key) error {
	return n.do(func(s *memory.Store) result { return result{err: s.ForceRelease(ctx, key)} }).err
}

func (n *node) Recall(context.Context) (Memory, error) {
	r := n.do(func(*memory.Store) result {
		n.mu.Lock()
		defer n.mu.Unlock()
		return result{memory: Memory{Server: n.server, Epoch: fmt.Sprint(n.server, "/", n.epoch), Enrolled: n.enrolled,
			Quarantine: max(0, time.Until(n.quarantine)), Clock: time.Now().Add(n.clock)}}
	})
	return r.memory, r.err
}

func (n *node) Enrol(_ context.Context, seen Memory, quarantine time.Duration) error {
	return n.do(func(*memory.Store) result {
		n.mu.Lock()
		defer n.mu.Unlock()
		if !n.enrolled && seen.Epoch == fmt.Sprint(n.server, "/", n.epoch) {
			n.enrolled, n.quarantine = true, time.Now().Add(quarantine)
		}
		return result{}
	}).err
}

// distantNode is a node with a fixed round-trip time. It executes a call halfway through.
type distantNode struct {
	Node
	rtt time.Duration
}

func (d distantNode) Recall(ctx context.Context) (Memory, error) {
	time.Sleep(d.rtt / 2)
	defer time.Sleep(d.rtt / 2)
	return d.Node.Recall(ctx)
}

func (d distantNode) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(d.rtt / 2)
	defer time.Sleep(d.rtt / 2)
	return d.Node.Acquire(ctx, h)
}

func (d distantNode) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(d.rtt / 2)
	defer time.Sleep(d.rtt / 2)
	return d.Node.Extend(ctx, h)
}

func (d distantNode) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	time.Sleep(d.rtt / 2)
	defer time.Sleep(d.rtt / 2)
	return d.Node.Release(ctx, h, after)
}
