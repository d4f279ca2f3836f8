package redlock

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// contestedNode is a node at which a rival holds "k" although it has lost the vote.
type contestedNode struct {
	*node
	rival     driver.Hold
	releases  atomic.Int32 // without the rival's
	failsOnce atomic.Bool  // the next Release is not sent
}

func (c *contestedNode) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	c.releases.Add(1)
	if c.failsOnce.Swap(false) {
		return false, driver.ErrUnsent
	}
	return c.node.Release(ctx, h, after)
}

func (c *contestedNode) rollBackAfter(d time.Duration) {
	time.AfterFunc(d, func() { _, _ = c.node.Release(context.Background(), c.rival, driver.After{}) })
}

// wantReleases lets the retries end, and checks how many calls of Release the node has had.
func (c *contestedNode) wantReleases(t *testing.T, want int32) {
	t.Helper()
	time.Sleep(time.Minute)
	if got := c.releases.Load(); got != want {
		t.Errorf("the rival's node got %d calls of Release, want %d", got, want)
	}
}

// withRival runs test on a fake clock with three nodes, of which a rival holds the last.
func withRival(t *testing.T, test func(t *testing.T, r *RedLock, nodes []*node, last *contestedNode)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		nodes, backends := newNodes(3)
		last := &contestedNode{node: nodes[2]}
		backends[2] = last
		r := newEnrolled(t, backends)
		last.rival = holdAt(t, last.node)

		test(t, r, nodes, last)
		time.Sleep(10 * time.Second) // let the background work finish
	})
}

func TestRelease_CompletionWaitsForARival(t *testing.T) {
	for _, rollback := range []time.Duration{140 * time.Millisecond, driver.TripLimit - time.Millisecond} {
		t.Run(rollback.String(), func(t *testing.T) {
			withRival(t, func(t *testing.T, r *RedLock, nodes []*node, last *contestedNode) {
				last.rollBackAfter(rollback)
				began := time.Now()
				complete(t, r)
				if took := time.Since(began); took != 0 {
					t.Errorf("the caller waited for %v, want no time", took)
				}

				time.Sleep(2 * rollback) // the backoff doubles
				wantCompleted(t, nodes)
			})
		})
	}
}

func TestRelease_CompletionGivesUpOnACrashedRival(t *testing.T) {
	withRival(t, func(t *testing.T, r *RedLock, nodes []*node, last *contestedNode) {
		complete(t, r)
		if took := timeClose(t, r); took != closeTimeout {
			t.Errorf("Close took %v, want %v", took, closeTimeout)
		}
		wantCompleted(t, nodes[:2])
		last.wantReleases(t, 8) // the last is the first retry after TripLimit
	})
}

func TestRelease_ShortCompletionEndsTheWaitForARival(t *testing.T) {
	withRival(t, func(t *testing.T, r *RedLock, _ []*node, last *contestedNode) {
		h := hold("k")
		mustAcquire(t, r, &h)
		if _, err := r.Release(t.Context(), h, driver.After{Keep: 100 * time.Millisecond}); err != nil {
			t.Fatal(err)
		}
		last.wantReleases(t, 4) // the last is the first retry after Keep
	})
}

func TestRelease_PlainReleaseDoesNotWaitForARival(t *testing.T) {
	for name, c := range map[string]struct {
		lostReply bool
		releases  int32
	}{
		"usually":            {releases: 1},
		"after a lost reply": {lostReply: true, releases: 3},
	} {
		t.Run(name, func(t *testing.T) {
			withRival(t, func(t *testing.T, r *RedLock, _ []*node, last *contestedNode) {
				if c.lostReply {
					r.lastLostReply.Store(time.Now().UnixNano())
				}
				if err := lockOnce(t.Context(), r, "k", driver.Exclusive); err != nil {
					t.Fatal(err)
				}

				if took, limit := timeClose(t, r), minRetryBackoff+2*repairBackoff; took > limit {
					t.Errorf("Close took %v, want at most %v", took, limit)
				}
				last.wantReleases(t, c.releases)
			})
		})
	}
}

// The rival has won here. The first call fails at the last node, so that the release is retried there.
func TestRelease_RefusedCompletionDoesNotWaitForARival(t *testing.T) {
	withRival(t, func(t *testing.T, r *RedLock, nodes []*node, last *contestedNode) {
		holdAt(t, nodes[0], nodes[1])
		last.failsOnce.Store(true)

		if _, err := r.Release(t.Context(), hold("k"), driver.After{Keep: time.Minute, Late: true}); !errors.Is(err, driver.ErrTaken) {
			t.Errorf("the completion returned %v, want ErrTaken", err)
		}
		last.wantReleases(t, 3)
	})
}
