package redlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const distance = 2 * time.Millisecond // of nodes, at most

// bubble runs a test with five nodes that have been enrolled, in time that passes by itself.
func bubble(t *testing.T, test func(t *testing.T, r *RedLock, nodes []*node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		nodes, as := newNodes(5)
		for _, n := range nodes {
			n.away = distance
		}
		r := New(as)
		if err := r.Check(); err != nil {
			t.Fatal(err)
		}
		test(t, r, nodes)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
		time.Sleep(10 * time.Second) // for what goes on in the background
	})
}

// holders returns which nodes have k in anybody's name.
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
	time.Sleep(2 * distance) // for the nodes that were not waited for
}

// attempt asks for k as the engine does, which gives back what it may have got when the store could not serve.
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

func TestServesWhileAMajorityAnswers(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		nodes[0].stop()
		nodes[1].stop()
		h := hold("k")
		mustAcquire(t, r, &h)
		if _, err := r.Extend(t.Context(), h); err != nil {
			t.Error(err)
		}
		if _, err := r.Release(t.Context(), h, driver.After{}); err != nil {
			t.Error(err)
		}

		nodes[2].stop()
		began := time.Now()
		h = hold("k")
		if _, err := r.Acquire(t.Context(), h); !errors.Is(err, driver.ErrUnavailable) {
			t.Errorf("without a majority: %v", err)
		}
		if took := time.Since(began); took > DefaultNodeTimeout+distance {
			t.Errorf("that took %v", took)
		}
		_, _ = r.Release(t.Context(), h, driver.After{}) // what the engine does then, again and again
		if have := holders(t, nodes[3:]); have != nil {
			t.Errorf("%v still have what was granted to nobody", have)
		}
		time.Sleep(5 * time.Second) // what was asked of them in vain is done all the same, in any order
		for _, n := range nodes[:3] {
			n.goOn()
		}
		_, _ = r.Release(t.Context(), h, driver.After{})
		time.Sleep(10 * time.Second)
		if have := holders(t, nodes); have != nil {
			t.Errorf("%v have what they granted when everybody had gone", have)
		}
	})
}

func TestGivesBackWhatARivalsMajorityLeaves(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		rival := signed(hold("k"))
		for _, n := range nodes[:3] {
			if _, err := n.Acquire(t.Context(), rival); err != nil {
				t.Fatal(err)
			}
		}
		nodes[4].stop()
		_, err := r.Acquire(t.Context(), hold("k"))
		var busy *driver.NotAcquiredError
		if !errors.As(err, &busy) || busy.RetryAfter < 29*time.Second {
			t.Errorf("got %v", err)
		}
		time.Sleep(3 * distance)
		if have := fmt.Sprint(holders(t, nodes[:4])); have != "[node0 node1 node2]" {
			t.Errorf("%s have it", have)
		}
		nodes[4].goOn()
		time.Sleep(time.Second)
		if have := fmt.Sprint(holders(t, nodes)); have != "[node0 node1 node2]" {
			t.Errorf("%s have it", have)
		}
	})
}

// Some who come at once split the nodes: one of them gets the key.
func TestCollision(t *testing.T) {
	for range 20 {
		bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
			errs := make(chan error, 3)
			for range cap(errs) {
				r := New(r.asNodes())
				if err := r.Check(); err != nil {
					t.Fatal(err)
				}
				go func() {
					_, err := r.Acquire(t.Context(), hold("k"))
					errs <- err
				}()
			}
			granted := 0
			for range cap(errs) {
				if err := <-errs; err == nil {
					granted++
				} else if !errors.Is(err, driver.ErrNotAcquired) {
					t.Error(err)
				}
			}
			if granted != 1 {
				t.Errorf("%d have it", granted)
			}
		})
	}
}

// Where it is not known whether anybody has a majority, nobody is sent away for a whole TTL.
func TestSplitBesideASilentNode(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for _, n := range nodes[:2] {
			if _, err := n.Acquire(t.Context(), signed(hold("k"))); err != nil {
				t.Fatal(err)
			}
		}
		nodes[4].stop()
		_, err := r.Acquire(t.Context(), hold("k"))
		var busy *driver.NotAcquiredError
		if !errors.As(err, &busy) || busy.RetryAfter > time.Second {
			t.Errorf("got %v", err)
		}
		nodes[4].goOn()
	})
}

// A node hangs, and two others have the key at some of the rest. Who asks waits for that node once, and not each time.
func TestNobodyWaitsForASilentNodeTwice(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		rivals := []driver.Hold{signed(hold("k")), signed(hold("k"))}
		for i, n := range nodes[:3] {
			if _, err := n.Acquire(t.Context(), rivals[i/2]); err != nil {
				t.Fatal(err)
			}
		}
		nodes[4].stop()
		var took time.Duration
		for range 2 {
			asked := time.Now()
			if _, err := r.Acquire(t.Context(), hold("k")); !errors.Is(err, driver.ErrNotAcquired) {
				t.Errorf("got %v", err)
			}
			took = time.Since(asked)
		}
		if took >= DefaultNodeTimeout {
			t.Errorf("the second answer took %v", took)
		}
		nodes[4].goOn()
	})
}

// Two nodes are down, and others who come at the same time have taken one each. A majority answers, so the key is busy: that is no outage.
func TestABusyKeyIsNoOutage(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for _, n := range nodes[:2] {
			if _, err := n.Acquire(t.Context(), signed(hold("k"))); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range nodes[3:] {
			n.stop()
			defer n.goOn()
		}
		for range 5 {
			mustRefuse(t, r)
		}
	})
}

func TestWhoIsInWaitsNowhere(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		if _, err := nodes[4].Acquire(t.Context(), signed(hold("k"))); err != nil {
			t.Fatal(err)
		}
		h := hold("k")
		h.Turn = "waiter"
		mustAcquire(t, r, &h)
		if info, err := nodes[4].Inspect(t.Context(), h.Key); err != nil || info.Waiters != 0 {
			t.Errorf("%d wait: %v", info.Waiters, err)
		}
	})
}

func TestRefusesWhatIsNoRedLock(t *testing.T) {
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
			t.Errorf("%s: %v", name, err)
		}
		if err := r.Close(); err != nil {
			t.Errorf("%s: close: %v", name, err)
		}
	}
	long := hold("k")
	long.TTL = 2 * time.Minute
	if _, err := enrolled(t, five).Acquire(t.Context(), long); !errors.Is(err, driver.ErrInvalidOption) {
		t.Errorf("a TTL of 2 min: %v", err)
	}
}

// Nodes lose their memory one after the other: the hold is filled in, and keeps others out all the time.
func TestHoldOutlivesItsNodesMemories(t *testing.T) {
	for _, kind := range []driver.Kind{driver.Exclusive, driver.Shared} {
		bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
			h := hold("k")
			h.Kind = kind
			mustAcquire(t, r, &h)
			for range 3 {
				for _, n := range nodes {
					n.forget()
					mustRefuse(t, r)
					time.Sleep(10 * time.Second)
					if _, err := r.Extend(t.Context(), h); err != nil {
						t.Fatal(err)
					}
					time.Sleep(3 * distance)
					if have := holders(t, nodes); len(have) != 5 {
						t.Fatalf("only %v have it", have)
					}
				}
			}
		})
	}
}

// A renewal gives the hold to a node that has lost it, but not behind a release: nobody would take it from there.
func TestAReleaseDuringARenewalLeavesNothing(t *testing.T) {
	for _, away := range []time.Duration{0, distance} {
		bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
			for _, n := range nodes {
				n.away = away
			}
			for range 3000 {
				h := hold("k")
				mustAcquire(t, r, &h)
				_ = nodes[0].memory().ForceRelease(t.Context(), h.Key) // as by eviction
				var both sync.WaitGroup
				both.Go(func() { _, _ = r.Extend(t.Context(), h) })
				both.Go(func() {
					time.Sleep(rand.N(away + 1))
					_, _ = r.Release(t.Context(), h, driver.After{})
				})
				both.Wait()
				time.Sleep(3 * distance)
				if have := holders(t, nodes); len(have) > 0 {
					t.Fatalf("%v have the key for nobody", have)
				}
			}
		})
	}
}

func TestNothingComesBackWithoutItsMajority(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		h := hold("k")
		mustAcquire(t, r, &h)
		for _, n := range nodes[:3] {
			n.forget()
		}
		if _, err := r.Extend(t.Context(), h); !errors.Is(err, driver.ErrGone) {
			t.Errorf("got %v", err)
		}
		time.Sleep(time.Second)
		if have := holders(t, nodes[:3]); have != nil {
			t.Errorf("%v have it again", have)
		}
	})
}

// Three nodes forget a lock while the two that remember it are silent.
func TestQuarantine(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		h := hold("k")
		mustAcquire(t, r, &h)
		for _, n := range nodes[:3] {
			n.forget()
		}
		nodes[3].stop()
		nodes[4].stop()
		var err error
		began := time.Now()
		var quarantine *driver.QuarantineError
		for !errors.As(err, &quarantine) && time.Since(began) < 10*time.Second {
			if err = attempt(r); !errors.Is(err, driver.ErrUnavailable) {
				t.Errorf("got %v", err)
			}
			time.Sleep(time.Second)
		}
		if quarantine == nil {
			t.Fatal("there is none")
		}
		if ends := time.Since(began) + quarantine.RetryAfter; ends < DefaultMaxTTL || ends > DefaultMaxTTL+10*time.Second {
			t.Errorf("it ends after %v", ends)
		}
		time.Sleep(quarantine.RetryAfter)
		next := hold("k")
		mustAcquire(t, r, &next)
		nodes[3].goOn()
		nodes[4].goOn()
	})
}

// Where none of the nodes remembers anything they are new, unless that is to be ruled out.
func TestFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, as := newNodes(5)
		for _, n := range nodes {
			n.away = distance
		}
		processes := make(chan error, 10)
		for range cap(processes) {
			go func() {
				time.Sleep(rand.N(4 * distance))
				r := New(as)
				processes <- errors.Join(r.Check(), r.Close())
			}()
		}
		for range cap(processes) {
			if err := <-processes; err != nil {
				t.Error(err)
			}
		}
		unchecked, h := New(as), hold("k")
		mustAcquire(t, unchecked, &h)

		_, as = newNodes(5)
		strict := New(as, WithStrictRestart())
		if err := strict.Check(); err != nil {
			t.Error(err)
		}
		var quarantine *driver.QuarantineError
		if _, err := strict.Acquire(t.Context(), hold("k")); !errors.As(err, &quarantine) {
			t.Errorf("got %v", err)
		}
		time.Sleep(10 * time.Second)
	})
}

// What is done is done as long as a majority remembers it, those included that never had the hold.
func TestCompletedIsRememberedByAll(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		nodes[3].forget() // it is asked for nothing, at first
		nodes[4].stop()
		h := hold("k")
		mustAcquire(t, r, &h)
		_ = nodes[3].memory().ForceRelease(t.Context(), h.Key)
		nodes[4].goOn()
		if _, err := r.Release(t.Context(), h, driver.After{Keep: time.Hour, Result: []byte("answer")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		nodes[0].forget()
		nodes[1].forget()
		time.Sleep(5 * time.Minute)
		mustRefuse(t, r)
		time.Sleep(5 * time.Minute)
		_, err := r.Acquire(t.Context(), hold("k"))
		var busy *driver.NotAcquiredError
		if !errors.As(err, &busy) || !busy.Completed || string(busy.Result) != "answer" {
			t.Errorf("got %v", err)
		}
	})
}

// A node has lost its memory, and an attempt has the key there for a moment that finds no majority. The holder gets it back all the same:
// else a majority would be lost with the next restarts.
func TestAHoldIsGivenBackBesideARival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, as := newNodes(3)
		r, h, rival := enrolled(t, as), hold("k"), hold("k")
		mustAcquire(t, r, &h)
		nodes[0].forget()
		if _, err := nodes[0].memory().Acquire(t.Context(), rival); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(20*time.Millisecond, func() { _, _ = nodes[0].memory().Release(t.Context(), rival, driver.After{}) })
		if _, err := r.Extend(t.Context(), h); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		if info, err := nodes[0].memory().Inspect(t.Context(), h.Key); err != nil || !info.Held {
			t.Errorf("the node has %+v, %v", info, err)
		}
	})
}

// Who has won a majority beside a rival has the other nodes as well when that one has let them go: so his hold outlives the loss of one.
func TestAWinnerHasAllNodesSoon(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for _, n := range nodes[3:] {
			rival := hold("k")
			if _, err := n.memory().Acquire(t.Context(), rival); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(20*time.Millisecond, func() { _, _ = n.memory().Release(t.Context(), rival, driver.After{}) })
		}
		h := hold("k")
		mustAcquire(t, r, &h)
		time.Sleep(100 * time.Millisecond)
		nodes[0].forget()
		if _, err := r.Extend(t.Context(), h); err != nil {
			t.Errorf("one node has forgotten it: %v", err)
		}
	})
}

// This process's clock is far behind. A node that it has never reached does not go by it: else each lock would take a second trip, and
// none would be handed on.
func TestANodeThatWasNeverReachedHasNoClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, as := newNodes(5)
		for _, n := range nodes {
			n.clock = time.Second
		}
		_ = enrolled(t, as) // by another process
		nodes[0].stop()
		grant, err := enrolled(t, as).Acquire(t.Context(), hold("k"))
		if err != nil || grant.Ahead {
			t.Errorf("got %+v, %v", grant, err)
		}
		nodes[0].goOn()
		time.Sleep(10 * time.Second)
	})
}

// Clocks that are apart, by more than a trip takes and by an hour, and majorities that change with each grant.
func TestFencesGrow(t *testing.T) {
	for _, fast := range []time.Duration{20 * time.Millisecond, time.Second, time.Hour} {
		bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
			nodes[0].clock = fast
			last := int64(0)
			for i := range 300 {
				nodes[i%5].stop()
				process := New(r.asNodes())
				_ = process.Check()
				h := hold("k")
				mustAcquire(t, process, &h)
				if h.Fence <= last {
					t.Fatalf("%v: fence %d after %d", fast, h.Fence, last)
				}
				last = h.Fence
				switch i % 3 {
				case 0:
					_, _ = process.Release(t.Context(), h, driver.After{})
				case 1:
					_ = process.ForceRelease(t.Context(), h.Key)
				case 2:
					time.Sleep(h.TTL)
				}
				nodes[i%5].goOn()
				time.Sleep(3 * distance)
			}
		})
	}
}

// Else those who wait would call each other without end: each attempt is undone, and that is heard of.
func TestNodesThatAreAwayCallNobody(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		h := hold("k")
		var calls atomic.Int64
		defer r.Watch(h.Key, func(string) { calls.Add(1) })()
		mustAcquire(t, r, &h)
		nodes[3].stop()
		nodes[4].stop()
		mustRefuse(t, r)
		time.Sleep(2 * driver.TripLimit) // until the others have failed to answer
		calls.Store(0)
		_ = nodes[0].memory().ForceRelease(t.Context(), h.Key)
		time.Sleep(distance)
		if n := calls.Load(); n > 0 {
			t.Errorf("one node of five is free, and who waits is called %d times", n)
		}
		nodes[3].goOn()
		nodes[4].goOn()
	})
}

// After a ForceRelease fences are ahead of all clocks for a while. A holder who is forced out then has the smaller one, too.
func TestFencesGrowAfterOneForceReleaseUponTheOther(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		first, second := hold("k"), hold("k")
		if err := r.ForceRelease(t.Context(), first.Key); err != nil {
			t.Fatal(err)
		}
		for i := range 10 { // one node has counted on
			_, _ = nodes[0].memory().Acquire(t.Context(), hold(fmt.Sprint("other", i)))
		}
		nodes[3].stop()
		nodes[4].stop()
		mustAcquire(t, r, &first)
		nodes[3].goOn()
		nodes[4].goOn()
		time.Sleep(3 * distance)
		for _, n := range nodes { // had been told their fence before it came
			_ = n.memory().ForceRelease(t.Context(), first.Key)
		}
		other := New(r.asNodes())
		_ = other.Check()
		nodes[0].stop()
		mustAcquire(t, other, &second)
		nodes[0].goOn()
		if second.Fence <= first.Fence {
			t.Errorf("fence %d after %d", second.Fence, first.Fence)
		}
	})
}

// One clock is an hour ahead, and all know a fence of it. The others' clocks do not catch up with what they count on from there.
func TestFencesGrowAheadOfMostClocks(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		nodes[0].clock = time.Hour
		<-r.look(0).over // it knows of that
		first := hold("k")
		first.Fence = time.Now().Add(time.Hour).UnixMicro()
		for _, n := range nodes {
			_, _ = n.Acquire(t.Context(), first)
			_, _ = n.Release(t.Context(), first, driver.After{})
		}
		for i := range 10 { // one node has counted on
			_, _ = nodes[1].memory().Acquire(t.Context(), hold(fmt.Sprint("other", i)))
		}
		nodes[0].stop()
		nodes[4].stop()
		second := hold("k")
		mustAcquire(t, r, &second)
		nodes[4].goOn()
		time.Sleep(second.TTL + time.Second) // nobody has released it
		nodes[1].stop()
		other, third := New(r.asNodes()), hold("k")
		_ = other.Check()
		mustAcquire(t, other, &third)
		if third.Fence <= second.Fence {
			t.Errorf("fence %d after %d", third.Fence, second.Fence)
		}
		nodes[0].goOn()
		nodes[1].goOn()
	})
}

func (r *RedLock) asNodes() (nodes []Node) {
	for _, m := range r.nodes {
		nodes = append(nodes, m.Node)
	}
	return nodes
}

// A ForceRelease sets fences ahead. Nodes that forget this grant no smaller ones, however short their quarantine is.
func TestFencesGrowWhenAForceReleaseIsForgotten(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		r = enrolled(t, r.asNodes(), WithMaxTTL(500*time.Millisecond))
		first, second := hold("k"), hold("k")
		first.TTL, second.TTL = 500*time.Millisecond, 500*time.Millisecond
		if err := r.ForceRelease(t.Context(), driver.Key{Name: "other"}); err != nil {
			t.Fatal(err)
		}
		mustAcquire(t, r, &first)
		for _, n := range nodes[:3] {
			n.forget()
		}
		r = enrolled(t, r.asNodes(), WithMaxTTL(500*time.Millisecond))
		time.Sleep(600 * time.Millisecond)
		for _, n := range nodes[3:] {
			n.stop()
			defer n.goOn()
		}
		if mustAcquire(t, r, &second); second.Fence <= first.Fence {
			t.Errorf("fence %d after %d", second.Fence, first.Fence)
		}
	})
}

// Where two have done the work, and the second answer has reached some nodes first, all who ask are given the same: the majority's.
func TestTheAnswerIsThatOfTheMajority(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for i, result := range []string{"second", "first", "first", "first", "second"} {
			_, _ = nodes[i].memory().Release(t.Context(), hold("k"), driver.After{Keep: time.Minute, Result: []byte(result), Late: true})
		}
		for range 50 {
			var busy *driver.NotAcquiredError
			if err := attempt(r); !errors.As(err, &busy) {
				t.Fatal(err)
			}
			if !busy.Completed || string(busy.Result) != "first" {
				t.Fatalf("completed %v, with %q", busy.Completed, busy.Result)
			}
		}
	})
}

// A reader stays while the next comes, whose majority lacks the node with the fastest clock. That is ahead by less than the first one's
// trip takes, or by more.
func TestFencesGrowFromReaderToReader(t *testing.T) {
	for _, fast := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, time.Hour} {
		bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
			nodes[0].clock = fast
			other := enrolled(t, r.asNodes())
			first, second := hold("k"), hold("k")
			first.Kind, second.Kind = driver.Shared, driver.Shared
			nodes[0].stop()
			time.AfterFunc(20*time.Millisecond, nodes[0].goOn)
			acquireWithout(t, r, &first, nodes[3:]...)
			if acquireWithout(t, other, &second, nodes[0]); second.Fence <= first.Fence {
				t.Errorf("%v: fence %d after %d", fast, second.Fence, first.Fence)
			}
		})
	}
}

// Nobody has told the nodes the fence of a hold that was deleted. The engine takes the hold with the greater one for the later.
func TestFencesOfAProcessGrowWhenTheKeyIsDeleted(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		nodes[0].clock = 100 * time.Millisecond
		first, second := hold("k"), hold("k")
		acquireWithout(t, r, &first, nodes[3:]...)
		for _, n := range nodes {
			_ = n.memory().ForceRelease(t.Context(), first.Key)
		}
		if acquireWithout(t, r, &second, nodes[0]); second.Fence <= first.Fence {
			t.Errorf("fence %d after %d", second.Fence, first.Fence)
		}
	})
}

// acquireWithout takes h while some nodes stand still.
func acquireWithout(t *testing.T, r *RedLock, h *driver.Hold, stopped ...*node) {
	t.Helper()
	for _, n := range stopped {
		n.stop()
	}
	grant, err := r.Acquire(t.Context(), *h)
	if h.Fence = grant.Fence; err != nil {
		t.Error(err)
	}
	for _, n := range stopped {
		n.goOn()
	}
	time.Sleep(2 * distance)
}

// once is a node that grants holds, and answers nothing more about them.
type once struct{ Node }

func (once) Extend(context.Context, driver.Hold) (driver.Grant, error) {
	return driver.Grant{}, driver.ErrUnavailable
}

func TestAReaderTakesOneTripWhereClocksAgree(t *testing.T) {
	bubble(t, func(t *testing.T, _ *RedLock, nodes []*node) {
		r := enrolled(t, []Node{once{nodes[0]}, once{nodes[1]}, once{nodes[2]}})
		nodes[0].stop()
		nodes[1].stop()
		time.AfterFunc(20*time.Millisecond, nodes[0].goOn)
		defer nodes[1].goOn()
		h := hold("k")
		h.Kind = driver.Shared
		mustAcquire(t, r, &h)
	})
}
