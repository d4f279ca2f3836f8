package redlock

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// That includes the nodes that never had the hold.
func TestRelease_CompletionReachesAllNodes(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		nodes[3].loseData() // it is not enrolled yet
		nodes[4].stop()
		h := hold("k")
		mustAcquire(t, r, &h)
		_ = nodes[3].memory().ForceRelease(t.Context(), h.Key)
		nodes[4].resume()
		if _, err := r.Release(t.Context(), h, driver.After{Keep: time.Hour, Result: []byte("result")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		nodes[0].loseData()
		nodes[1].loseData()
		time.Sleep(5 * time.Minute)
		mustRefuse(t, r)
		time.Sleep(5 * time.Minute)
		_, err := r.Acquire(t.Context(), hold("k"))
		var busy *driver.NotAcquiredError
		if !errors.As(err, &busy) || !busy.Completed || string(busy.Result) != "result" {
			t.Errorf("got %v", err)
		}
	})
}

// dropsResults is a node that stores completions without their results.
type dropsResults struct{ Node }

func (d dropsResults) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	after.Result = nil
	others, err := d.Node.Release(ctx, h, after)
	return others, cmp.Or(err, driver.ErrResultDropped)
}

func TestRelease_DroppedResult(t *testing.T) {
	onFakeClock(t, func(t *testing.T, _ *RedLock, nodes []*node) {
		r, h := newEnrolled(t, []Node{dropsResults{nodes[0]}, dropsResults{nodes[1]}, nodes[2]}), hold("k")
		mustAcquire(t, r, &h)

		_, err := r.Release(t.Context(), h, driver.After{Keep: time.Minute, Result: []byte("result")})
		if !errors.Is(err, driver.ErrResultDropped) || errors.Is(err, driver.ErrUnavailable) {
			t.Errorf("Release: %v", err)
		}
		var busy *driver.NotAcquiredError
		if err := attempt(r); !errors.As(err, &busy) || !busy.Completed {
			t.Errorf("the next Acquire: %v", err)
		}
	})
}

// The TTL says nothing about how long a release or a completion may take.
func TestRelease_ShortTTLDoesNotShortenTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := newNodes(3)
		var slow [3]atomic.Bool
		for i := range nodes {
			slow[i].Store(true)
			nodes[i] = slowRelease{nodes[i], &slow[i]}
		}
		r, h := newEnrolled(t, nodes), hold("k")
		h.TTL = 40 * time.Millisecond
		mustAcquire(t, r, &h)

		if _, err := r.Release(t.Context(), h, driver.After{Keep: time.Minute}); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
	})
}

// The retries at nodes that did not reply must not store a result that the majority has rejected.
func TestRelease_LostHolderStoresNoResult(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		h := hold("k")
		mustAcquire(t, r, &h)
		time.Sleep(h.TTL)

		nodes[0].stop()
		if _, err := r.Release(t.Context(), h, driver.After{Keep: time.Hour, Result: []byte("result")}); !errors.Is(err, driver.ErrGone) {
			t.Errorf("the completion returned %v, want ErrGone", err)
		}
		time.Sleep(2 * driver.TripLimit)
		nodes[0].resume()
		time.Sleep(2 * maxRetryBackoff)

		for _, n := range nodes[3:] {
			n.stop()
			defer n.resume()
		}
		if err := attempt(r); err != nil {
			t.Errorf("the next Acquire returned %v, want the lock", err)
		}
	})
}
