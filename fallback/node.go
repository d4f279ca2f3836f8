package fallback

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// node is a node of the store with its breaker. While that is not closed, the node is away.
type node struct {
	backend *backend
	name    string
	breaker *gobreaker.TwoStepCircuitBreaker[struct{}] // called with backend.mu locked
	state   atomic.Int64                               // its gobreaker.State

	wary bool // the latest writeBack has failed, perhaps for too much at once; for the one retry that runs at a time

	// Guarded by backend.mu.
	since   time.Time // when it went away, or was back
	sampled time.Time // when the breaker was last told
	failure error     // and of what
	owner   string    // by whose call
	retries bool      // it is asked again and again whether it is back
	writing bool      // what is held here is written there, and everybody else waits
	taken   int       // how many leases others had taken
	granted int       // locks that were granted here since the log was last told of that
	logged  time.Time // when it was
	prefix  string    // of the keys that are asked for
}

func (n *node) away() bool { return gobreaker.State(n.state.Load()) != gobreaker.StateClosed }

// enter locks b.mu and returns the node of key. While what is held here is being written to that node, it waits; and when nobody asks
// whether the node is back, it waits until that is known. A Release waits too, however long: one that went ahead would not learn that
// another process has its key, and would leave the key locked if this process ends.
func (b *backend) enter(key driver.Key) *node {
	for {
		name := b.Node(key)
		b.mu.Lock()
		b.closed = false
		n := b.node(name)
		if n.away() && !n.retries {
			n.writing = true
			n.retryIn(0)
		}
		if !n.writing {
			n.prefix = key.Prefix
			return n
		}
		b.written.Wait()
		b.mu.Unlock()
	}
}

// node returns the node of that name. b.mu is locked, as in all that follows.
func (b *backend) node(name string) *node {
	n := b.nodes[name]
	if n == nil {
		n = &node{backend: b, name: name, since: time.Now()}
		settings := b.settings.breaker
		settings.OnStateChange = n.changed
		n.breaker = gobreaker.NewTwoStepCircuitBreaker[struct{}](settings)
		b.nodes[name] = n
		b.tell(n.event("", gobreaker.StateClosed))
	}
	return n
}

// sampleTime is within which all that end alike are one sample: a blip meets many callers at once.
const sampleTime = 100 * time.Millisecond

// sample tells the breaker how a call for h has ended that was sent then: the store could not serve, or it did. b.mu is locked.
func (n *node) sample(sent time.Time, h driver.Hold, err error) {
	now := time.Now()
	if errors.Is(err, driver.ErrNotAcquired) && n.failure != nil && now.Sub(n.sampled) < 3*sampleTime {
		return // a full server says that as well, between its failures; whoever has met one asks again before that time is over
	}
	if !errors.Is(err, driver.ErrUnavailable) {
		err = nil
	}
	alike := (err == nil) == (n.failure == nil)
	if n.away() || sent.Before(n.since) || excused(h, err) || alike && now.Sub(n.sampled) < sampleTime {
		return
	}
	n.sampled, n.failure, n.owner = now, err, h.Owner
	if done, refused := n.breaker.Allow(); refused == nil {
		done(err)
	}
}

// excused tells whether err says nothing of the server: it had the lock and h's replicas did not, a slot of a Cluster is on its way,
// or nodes of a RedLock refuse for a time.
func excused(h driver.Hold, err error) bool {
	var quarantine *driver.QuarantineError
	return err != nil && (h.Replicas > 0 && !errors.Is(err, driver.ErrUnsent) || moving(err) || errors.As(err, &quarantine))
}

// moving tells whether err is about a slot that is on its way to another node of the Cluster.
func moving(err error) bool { return err != nil && strings.Contains(err.Error(), "TRYAGAIN") }

func (n *node) retryIn(d time.Duration) {
	n.retries = true
	time.AfterFunc(d+time.Millisecond, n.retry) // the breaker lets nobody pass until its timeout is over
}

// retry asks whether the node is back, and if so writes there what is held here, before anybody else asks it for anything.
func (n *node) retry() {
	b := n.backend
	b.mu.Lock()
	defer b.mu.Unlock()
	for n.away() { // the breaker may want to see more than one success
		done, err := n.breaker.Allow()
		if err != nil {
			break
		}
		prefix := n.prefix
		b.mu.Unlock()
		if err = n.probe(prefix); err == nil {
			err = n.writeBack()
			n.wary = err != nil
		}
		b.mu.Lock()
		n.failure = err
		done(err)
	}
	n.writing = false
	b.written.Broadcast()
	if n.retries = n.away() && (!b.closed || b.open > 0 || b.inUse()); n.retries {
		n.eachMinute()
		n.retryIn(b.settings.breaker.Timeout)
	}
}

// probe takes a lock that nobody uses, for a server that is full or read-only answers everything else.
func (n *node) probe(prefix string) error {
	b := n.backend
	h := driver.Hold{Key: driver.Key{Prefix: prefix}, Owner: driver.NewOwner(), TTL: time.Second, Since: time.Now(), Label: "is it back?"}
	for i := range 4096 { // until one is on this node
		h.Key.Name = "latchkit~probe:" + strconv.Itoa(i)
		if b.Node(h.Key) == n.name {
			_, err := b.store.Acquire(context.Background(), h)
			if moving(err) {
				continue
			}
			if errors.Is(err, driver.ErrInvalidOption) && h.TTL > core.MinTTL { // a RedLock may allow less, and has asked no node
				h.TTL -= h.TTL / 16 // not much: it waits for its nodes by the TTL
				continue
			}
			if errors.Is(err, driver.ErrUnavailable) && !excused(h, err) || errors.Is(err, driver.ErrClosed) {
				return err
			}
			_, _ = b.store.Release(context.Background(), h, driver.After{})
			return nil
		}
	}
	return nil // it has no keys any more: they are on other nodes
}

// writeBack tells a node that is back what has happened here. Until it has been told, everybody else waits: so many keys go at
// once, and few only after that has failed. With few, 50,000 leases take 44 s where the node is 25 ms away.
func (n *node) writeBack() error {
	b := n.backend
	b.mu.Lock()
	n.taken, n.writing = 0, true
	keys, atOnce := slices.Collect(maps.Keys(b.holds)), 1024
	if n.wary {
		atOnce = 64
	}
	b.mu.Unlock()
	for some := range slices.Chunk(keys, atOnce) {
		failures := make([]error, len(some))
		var running sync.WaitGroup
		for i, key := range some {
			running.Go(func() { failures[i] = n.write(key) })
		}
		running.Wait()
		if err := cmp.Or(failures...); err != nil {
			return err
		}
	}
	return nil
}

// write tells the node of the holds of key: first of those that are over, for they may stand in the way of the others.
func (n *node) write(key string) error {
	b := n.backend
	var ended, live []hold
	b.mu.Lock()
	for _, own := range b.holds[key] {
		if own.node == n && own.state == stored && n.away() { // else it knows better what it has granted
			own.state = unsure
		}
		if own.node == n && own.over() {
			ended = append(ended, *own)
		} else if own.node == n && !own.known() {
			live = append(live, *own)
		}
	}
	b.mu.Unlock()
	slices.SortStableFunc(ended, func(x, y hold) int { return cmp.Compare(x.after.Keep, y.after.Keep) })
	for _, own := range append(ended, live...) {
		var err error
		left := max(time.Until(own.until), time.Millisecond)
		if own.over() {
			own.after.Keep = min(own.after.Keep, left)
			if _, err = b.releaseThere(context.Background(), n, own.Hold, own.after, true); len(own.after.Result) > large {
				err = nil // no reason to have all other keys wait: the engine repeats it
			}
		} else {
			own.TTL, own.Replicas = left, 0
			if _, err = b.extendThere(context.Background(), n, own.Hold); refused(err) { // others can have the key from now on
				b.mu.Lock()
				b.lose(own.Hold, err)
				b.mu.Unlock()
			}
		}
		if excused(driver.Hold{}, err) { // no reason to have all other keys wait
			n.writeLater(key, time.Second)
			return nil
		}
		if errors.Is(err, driver.ErrUnavailable) {
			return err
		}
	}
	return nil
}

// refused tells whether a store that is well will not have a hold, such as one of a longer TTL than a RedLock allows.
func refused(err error) bool {
	return errors.Is(err, driver.ErrInvalidOption) || errors.Is(err, driver.ErrDenied) || errors.Is(err, driver.ErrConflict)
}

// writeLater writes key after a pause, and again until the node has been told, or is away: then it is told of all keys when it is back.
func (n *node) writeLater(key string, pause time.Duration) {
	time.AfterFunc(pause, func() {
		if n.write(key) != nil && !n.away() {
			n.writeLater(key, pause)
		}
	})
}
