package redlock

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

func TestCheck_InvalidConfiguration(t *testing.T) {
	_, five := newNodes(5)
	_, many := newNodes(16)
	twin := newNode(0)
	for name, r := range map[string]*RedLock{
		"two nodes":        New(five[:2]),
		"16 nodes":         New(many),
		"nil":              New([]Node{five[0], nil, five[2]}),
		"one server twice": New([]Node{five[0], five[1], twin}),
		"node timeout":     New(five, WithNodeTimeout(0)),
		"maximum TTL":      New(five, WithMaxTTL(25*time.Hour)),
	} {
		if err := r.Check(); !errors.Is(err, driver.ErrInvalidOption) {
			t.Errorf("%s: Check returned %v, want ErrInvalidOption", name, err)
		}
		if err := r.Close(); err != nil {
			t.Errorf("%s: close: %v", name, err)
		}
	}
	long := hold("k")
	long.TTL = 2 * time.Minute
	if _, err := newEnrolled(t, five).Acquire(t.Context(), long); !errors.Is(err, driver.ErrInvalidOption) {
		t.Errorf("a TTL of 2 min: %v", err)
	}
}

// Half of an even number of nodes is no majority: another process may have the other half.
func TestAcquire_NeedsMoreThanHalfOfTheNodes(t *testing.T) {
	for size, maxStopped := range map[int]int{3: 1, 4: 1, 5: 2, 6: 2} {
		synctest.Test(t, func(t *testing.T) {
			nodes, backends := newNodes(size)
			r := newEnrolled(t, backends)
			first, second := hold("first"), hold("second")
			mustAcquire(t, r, &first)

			for _, n := range nodes[:maxStopped] {
				n.stop()
			}
			mustAcquire(t, r, &second)

			nodes[maxStopped].stop()
			if err := attempt(r); !errors.Is(err, driver.ErrUnavailable) {
				t.Errorf("%d of %d nodes run: got %v, want ErrUnavailable", size-maxStopped-1, size, err)
			}

			for _, n := range nodes[:maxStopped+1] {
				n.resume()
			}
			time.Sleep(10 * time.Second) // let the background work finish
		})
	}
}

func TestSubscribe_Cancel(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		var events atomic.Int64
		cancel := r.Subscribe(func(any) { events.Add(1) })
		<-r.startProbe(0).done
		synctest.Wait()
		if n := events.Swap(0); n < int64(len(nodes)) {
			t.Errorf("%d events for %d nodes", n, len(nodes))
		}

		cancel()
		<-r.startProbe(0).done
		synctest.Wait()
		if n := events.Load(); n > 0 || len(r.subscribers) > 0 {
			t.Errorf("%d events and %d subscribers after cancel", n, len(r.subscribers))
		}
	})
}

func TestSubscribe_BlockedSubscriberDelaysNoProbe(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		unblock := make(chan struct{})
		defer close(unblock)
		r.Subscribe(func(any) { <-unblock })
		<-r.startProbe(0).done

		nodes[0].loseData()
		<-r.startProbe(0).done
		if memory, err := nodes[0].Recall(t.Context()); err != nil || !memory.Enrolled {
			t.Errorf("got %+v, %v", memory, err)
		}
	})
}
