package redlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// holderChecker records who holds the key until when, and fails the test on an overlap or a token out of
// order.
type holderChecker struct {
	*testing.T
	mu    sync.Mutex
	until time.Time
	who   string
	fence int64
	held  int
}

func (w *holderChecker) holds(who string, until time.Time, fence int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.who != "" && w.who != who && time.Now().Before(w.until) {
		w.Errorf("%s holds the key, and %s has it for %v more", who, w.who, time.Until(w.until))
	}
	if w.who != who && fence <= w.fence {
		w.Errorf("fence %d after %d", fence, w.fence)
	}
	w.who, w.until, w.fence = who, until, max(w.fence, fence)
	w.held++
}

func (w *holderChecker) ends(who string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.who == who {
		w.who = ""
	}
}

// runClient is a process that repeatedly acquires the key, renews it for a while, and sometimes dies
// with it.
func runClient(w *holderChecker, r *RedLock, random *rand.Rand, end time.Time) {
	for time.Now().Before(end) {
		h := hold("k")
		h.TTL = 5 * time.Second
		sent := time.Now()
		grant, err := r.Acquire(context.Background(), h)
		if err != nil {
			if !errors.Is(err, driver.ErrNotAcquired) {
				_, _ = r.Release(context.Background(), h, driver.After{})
			}
			time.Sleep(time.Duration(random.IntN(300)) * time.Millisecond)
			continue
		}
		h.Fence = grant.Fence
		valid := func() time.Time { return sent.Add(h.TTL - h.TTL/100 - 2*time.Millisecond) }
		until := valid()
		w.holds(h.Owner, until, grant.Fence)
		for range random.IntN(8) {
			time.Sleep(time.Duration(random.IntN(2500)) * time.Millisecond)
			sent = time.Now()
			if _, err := r.Extend(context.Background(), h); err == nil && time.Now().Before(until) {
				until = valid()
				w.holds(h.Owner, until, grant.Fence)
			} else if errors.Is(err, driver.ErrLost) || !time.Now().Before(until) {
				break
			}
		}
		if random.IntN(5) > 0 {
			w.ends(h.Owner)
			_, _ = r.Release(context.Background(), h, driver.After{})
		}
	}
}

// As long as not all nodes lose their data, a held lock is granted to nobody else, and tokens grow.
func TestStorm(t *testing.T) {
	for seed := range *storms {
		t.Run(fmt.Sprint(seed+*firstStorm), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { storm(t, seed+*firstStorm) })
		})
	}
}

func storm(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	nodes, backends := newNodes(3 + 2*int(seed%2))
	for _, n := range nodes {
		n.clock = time.Duration(random.IntN(40)-20) * time.Millisecond
	}
	loses := seed%3 != 2
	if !loses {
		nodes[0].clock = time.Hour // beyond every quarantine: a node that loses its tokens may then grant smaller ones
	}
	w := &holderChecker{T: t}
	end := time.Now().Add(5 * time.Minute)
	var clients sync.WaitGroup
	for i := range uint64(4) {
		r := New(backends, WithMaxTTL(6*time.Second))
		if i < 2 {
			if err := r.Check(); err != nil {
				t.Fatal(err)
			}
		}
		clients.Go(func() { runClient(w, r, rand.New(rand.NewPCG(seed, i+1)), end); _ = r.Close() })
	}
	time.Sleep(time.Second)
	for time.Now().Before(end) {
		time.Sleep(time.Duration(random.IntN(8000)) * time.Millisecond)
		n := nodes[random.IntN(len(nodes))]
		switch random.IntN(3) {
		case 0:
			if loses && anotherKeepsData(nodes, n) {
				n.loseData()
			}
		default:
			n.stop()
			time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
			if loses && random.IntN(4) == 0 && anotherKeepsData(nodes, n) {
				n.loseData()
			}
			n.resume()
		}
	}
	clients.Wait()
	time.Sleep(10 * time.Second) // let the background work finish
	t.Logf("%d nodes: held %d times", len(nodes), w.held)
	if w.held < 25 {
		t.Errorf("the key was held only %d times", w.held)
	}
}

// anotherKeepsData reports whether a node other than but is enrolled and out of quarantine.
func anotherKeepsData(nodes []*node, but *node) bool {
	for _, n := range nodes {
		n.mu.Lock()
		healthy := n.enrolled && n != but && time.Now().After(n.quarantine)
		n.mu.Unlock()
		if healthy {
			return true
		}
	}
	return false
}
