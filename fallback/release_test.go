package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
)

func TestRelease_RemoteLeaseDuringOutage(t *testing.T) {
	for name, f := range map[string]fault{"a full server frees at once": full, "a hung server is released after recovery": hung} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s)
				lease := acquire(t, locks, "k")
				openBreaker(t, s, locks, f)
				start := time.Now()
				release(t, lease)
				if took := time.Since(start); took > 100*time.Millisecond {
					t.Errorf("the release took %v", took)
				}
				release(t, acquire(t, locks, "k")) // it is free in this process
				if f == hung {
					s.set("", none)
					wantState(t, locks, "", "closed")
				}
				synctest.Wait()
				if info, err := elsewhere.Inspect(t.Context(), "k"); err != nil || info.Held {
					t.Errorf("in the store it is %+v, %v", info, err)
				}
			})
		})
	}
}

// The server hangs while many locks are released, and recovers before those calls time out.
func TestRelease_LateRepliesFreeMemory(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		var leases []*core.Lease
		for i := range 2000 {
			leases = append(leases, acquire(t, locks, fmt.Sprint("order:", i), core.WithTTL(time.Minute)))
		}
		openBreaker(t, s, locks, hung)
		before := heapSize()
		for _, lease := range leases {
			go func() { _ = lease.Complete(t.Context(), make([]byte, 10<<10), 5*time.Second) }()
		}
		clear(leases)
		time.Sleep(100 * time.Millisecond)
		during := heapSize()
		s.set("", none)
		wantState(t, locks, "", "closed")
		time.Sleep(time.Minute)
		if after := heapSize(); after-before > (during-before)/20 {
			t.Errorf("%d kB before, %d kB during, %d kB after", before>>10, during>>10, after>>10)
		}
		runtime.KeepAlive(locks)
	})
}

// The resync takes seconds, and another process has taken every second key.
func TestRelease_DuringResyncReportsLoss(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s.memory)
		leases := make([]*core.Lease, 320)
		for i := range leases {
			leases[i] = acquire(t, locks, fmt.Sprint(i))
		}
		openBreaker(t, s, locks, down)
		for i := 0; i < len(leases); i += 2 {
			_ = elsewhere.ForceRelease(t.Context(), leases[i].Key())
			acquire(t, elsewhere, leases[i].Key())
		}
		s.set("", slow)
		wantState(t, locks, "", "half-open")
		time.Sleep(3 * slowReply) // the probe takes two round trips
		var all sync.WaitGroup
		for i, lease := range leases {
			all.Go(func() {
				err, taken := lease.Release(t.Context()), i%2 == 0
				if info, _ := elsewhere.Inspect(t.Context(), lease.Key()); errors.Is(err, core.ErrLost) != taken || info.Held != taken {
					t.Errorf("taken elsewhere: %v; Release says %v; the key is held: %v", taken, err, info.Held)
				}
			})
		}
		all.Wait()
	})
}

func TestRelease_BackendBlocks(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		lease := acquire(t, newEngine(t, fallback.Wrap(slowReleaseStore{s, 6 * time.Second})), "k")

		start := time.Now()
		if err := lease.Release(t.Context()); !errors.Is(err, core.ErrUnavailable) || time.Since(start) > driver.TripLimit {
			t.Errorf("after %v: %v", time.Since(start), err)
		}

		time.Sleep(20 * time.Second) // less than the TTL
		release(t, acquire(t, newEngine(t, s), "k"))
	})
}

// dropsResultsStore is a store that stores completions without their results.
type dropsResultsStore struct{ *store }

func (d dropsResultsStore) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	hasResult := after.Result != nil
	after.Result = nil
	others, err := d.store.Release(ctx, h, after)
	if err == nil && hasResult {
		err = driver.ErrResultDropped
	}
	return others, err
}

func TestRelease_PassesOnDroppedResult(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster()
		b := fallback.Wrap(struct {
			dropsResultsStore
			driver.Sharded
		}{dropsResultsStore(c), c})
		h := driver.Hold{Key: driver.Key{Name: "a1"}, Owner: driver.NewOwner(), TTL: time.Minute}
		c.set("a", down)
		if _, err := b.Acquire(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		defer b.Close()

		c.mu.Lock()
		c.sharded = func(string) string { return "b" }
		c.mu.Unlock()
		if _, err := b.Release(t.Context(), h, driver.After{Keep: time.Minute, Result: []byte("result")}); !errors.Is(err, driver.ErrResultDropped) {
			t.Errorf("got %v", err)
		}
	})
}
