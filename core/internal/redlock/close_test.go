package redlock

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// slowNode is a node that gets each call after the others have decided it.
type slowNode struct {
	*node
	delay  time.Duration // how long a call takes to reach it
	grants atomic.Int32
}

func (s *slowNode) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(s.delay)
	grant, err := s.node.Acquire(ctx, h)
	if err == nil {
		s.grants.Add(1)
	}
	return grant, err
}

func (s *slowNode) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	time.Sleep(s.delay)
	return s.node.Release(ctx, h, after)
}

// withSlowNode runs test on a fake clock with three nodes, of which the last is slow: once in a
// nearby region, and once so far away that an Acquire and its release take most of closeTimeout.
func withSlowNode(t *testing.T, test func(t *testing.T, r *RedLock, nodes []*node, last *slowNode)) {
	t.Helper()
	for _, delay := range []time.Duration{40 * time.Millisecond, 400 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes, backends := newNodes(3)
				last := &slowNode{node: nodes[2], delay: delay}
				backends[2] = last
				test(t, newEnrolled(t, backends), nodes, last)
				time.Sleep(10 * time.Second) // let the background work finish
			})
		})
	}
}

// timeClose closes r, and returns how long that took. On a fake clock, a process that exits now
// leaves the nodes as the test finds them next.
func timeClose(t *testing.T, r *RedLock) time.Duration {
	t.Helper()
	began := time.Now()
	if err := r.Close(); err != nil {
		t.Errorf("Close returned %v, want nil", err)
	}
	return time.Since(began)
}

// complete acquires "k" and stores a result at once, without waiting for a slower node in between.
func complete(t *testing.T, r *RedLock) {
	t.Helper()
	h := hold("k")
	if _, err := r.Acquire(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Release(t.Context(), h, driver.After{Keep: time.Minute, Result: []byte("result")}); err != nil {
		t.Fatal(err)
	}
}

func wantCompleted(t *testing.T, nodes []*node) {
	t.Helper()
	for _, n := range nodes {
		if info, err := n.memory().Inspect(t.Context(), driver.Key{Name: "k"}); err != nil || !info.Completed {
			t.Errorf("%s has %+v, %v; want the completion", n.name, info, err)
		}
	}
}

// holdAt gives "k" to a rival at the given nodes only.
func holdAt(t *testing.T, nodes ...*node) (rival driver.Hold) {
	t.Helper()
	rival = withSignature(hold("k"))
	for _, n := range nodes {
		if _, err := n.Acquire(t.Context(), rival); err != nil {
			t.Fatal(err)
		}
	}
	return rival
}

func TestClose_IdleNodesCostNoTime(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, _ []*node) {
		complete(t, r)
		time.Sleep(time.Second)
		if took := timeClose(t, r); took != 0 {
			t.Errorf("Close took %v, want no time", took)
		}
	})
}

func TestClose_SlowNodeGetsTheCompletion(t *testing.T) {
	withSlowNode(t, func(t *testing.T, r *RedLock, nodes []*node, last *slowNode) {
		complete(t, r)
		if took, limit := timeClose(t, r), 2*last.delay+idlePollInterval; took > limit {
			t.Errorf("Close took %v, want at most %v", took, limit)
		}
		wantCompleted(t, nodes)
	})
}

func TestClose_SlowNodeGetsTheRelease(t *testing.T) {
	withSlowNode(t, func(t *testing.T, r *RedLock, nodes []*node, last *slowNode) {
		if err := lockOnce(t.Context(), r, "k", driver.Exclusive); err != nil {
			t.Fatal(err)
		}

		timeClose(t, r)
		if grants, have := last.grants.Load(), holders(t, nodes); grants != 1 || len(have) > 0 {
			t.Errorf("after Close, the slow node has made %d grants and %v hold the key; want 1 and none", grants, have)
		}
	})
}

// The node refuses the completion until the rival, which has lost the vote, rolls back. Only a retry
// stores it there.
func TestClose_NodeThatARivalHeldGetsTheCompletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, backends := newNodes(3)
		r := newEnrolled(t, backends)
		rival := holdAt(t, nodes[2])
		time.AfterFunc(45*time.Millisecond, func() { _, _ = nodes[2].Release(t.Context(), rival, driver.After{}) })

		complete(t, r)
		timeClose(t, r)
		wantCompleted(t, nodes)
		time.Sleep(10 * time.Second) // let the background work finish
	})
}

func TestClose_SlowNodeRollsBackARefusedAcquire(t *testing.T) {
	withSlowNode(t, func(t *testing.T, r *RedLock, nodes []*node, last *slowNode) {
		holdAt(t, nodes[0], nodes[1])
		if _, err := r.Acquire(t.Context(), hold("k")); !errors.Is(err, driver.ErrNotAcquired) {
			t.Fatalf("Acquire returned %v, want ErrNotAcquired", err)
		}

		timeClose(t, r)
		want := []string{nodes[0].name, nodes[1].name}
		if grants, have := last.grants.Load(), holders(t, nodes); grants != 1 || !slices.Equal(have, want) {
			t.Errorf("after Close, the slow node has made %d grants and %v hold the key; want 1 and %v", grants, have, want)
		}
	})
}

// downNode is a node whose server has gone down after the first probe.
type downNode struct{ Node }

func (downNode) Acquire(context.Context, driver.Hold) (driver.Grant, error) {
	return driver.Grant{}, driver.ErrUnavailable
}

func (downNode) Release(context.Context, driver.Hold, driver.After) (bool, error) {
	return false, driver.ErrUnavailable
}

func TestClose_DoesNotWaitForRetriesAtANodeThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, backends := newNodes(3)
		backends[2] = downNode{backends[2]}
		r := newEnrolled(t, backends)

		complete(t, r)
		if took := timeClose(t, r); took > idlePollInterval {
			t.Errorf("Close took %v, want at most %v", took, idlePollInterval)
		}
		wantCompleted(t, nodes[:2])
		time.Sleep(2 * time.Minute) // the retries end with the completion
	})
}
