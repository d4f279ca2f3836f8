package redisstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// go-redis asks one random node for the slots, and waits for seconds if that node hangs. In the
	// meantime a master that was replaced long ago would look like an outage. So up to maxLookups
	// lookups run side by side, started lookupDelay apart.
	maxLookups  = 6
	lookupDelay = 100 * time.Millisecond
	// lookupTimeout ends a lookup on a client that has no timeouts of its own.
	lookupTimeout = 30 * time.Second
	// reloadInterval is the shortest time between two reloads of the slots.
	reloadInterval = 200 * time.Millisecond
)

var errNoSlots = fmt.Errorf("the Cluster's slots are not known yet: %w", context.DeadlineExceeded)

// cluster tracks which master serves which slot.
type cluster struct {
	client *redis.ClusterClient

	loaded atomic.Bool // the client knows the slots, so MasterForKey does not block
	// nodes maps each *redis.Client that was a master to its *node. Entries of servers that are gone
	// are kept, and take a few kilobytes each.
	nodes sync.Map
	// lastMaster holds the node that served each slot most recently.
	lastMaster [slotCount]atomic.Pointer[node]

	mu     sync.Mutex
	latest *slotLookup // nil before the first
}

// slotLookup is one attempt to load the slots. Its other fields may be read once done is closed.
type slotLookup struct {
	done         chan struct{}
	currentUntil time.Time // until when no other lookup is started
	err          error
}

// master returns the node that serves the lock. The slots must be loaded.
func (c *cluster) master(keys lockKeys) (*node, error) {
	last := c.lastMaster[keys.slot].Load()

	client, err := c.client.MasterForKey(context.Background(), keys.hookPrefix+keys.lock)
	switch {
	case errors.Is(err, redis.ErrClosed):
		return nil, err
	case err != nil && last != nil:
		// go-redis 9.24 does not name a master that the Cluster has marked as failed. A fallback needs
		// the name to stay the same throughout the outage.
		return last, nil
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errMasterFailed, err)
	case last != nil && last.pool == client:
		return last, nil
	}

	n := c.nodeOf(client, keys)
	c.lastMaster[keys.slot].Store(n)
	return n, nil
}

func (c *cluster) nodeOf(client *redis.Client, keys lockKeys) *node {
	if known, ok := c.nodes.Load(client); ok {
		return known.(*node)
	}

	n := newNode(client, client)
	n.hookEffect = sync.OnceValue(func() hookEffect {
		return recoverHookPanic(func() hookEffect {
			return clientHookEffect(context.Background(), client, keys.companion(neverStored))
		})
	})
	known, _ := c.nodes.LoadOrStore(client, n)
	return known.(*node)
}

// load returns when the client knows the slots, or at the deadline. If that takes long, it starts
// a probe of the seed addresses.
func (c *cluster) load(deadline time.Time, seeds *health) error {
	if c.loaded.Load() {
		return nil
	}
	defer time.AfterFunc(replyTimeout, seeds.startProbe).Stop()
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()

	for {
		lookup := c.reload()
		select {
		case <-lookup.done:
		case <-timer.C:
			return errNoSlots
		}

		// A lookup that an earlier request has started may time out while this one still has time.
		if !errors.Is(lookup.err, errNoSlots) {
			return lookup.err
		}
	}
}

// awaitReload reloads the slots, and waits for that as long as a request can afford to.
func (c *cluster) awaitReload(deadline time.Time) {
	timer := time.NewTimer(min(replyTimeout, time.Until(deadline)-deadlineSlack))
	defer timer.Stop()
	select {
	case <-c.reload().done:
	case <-timer.C:
	}
}

// reload starts a lookup of the slots and returns it. If one is running or has just ended, it
// returns that one.
func (c *cluster) reload() *slotLookup {
	c.mu.Lock()
	defer c.mu.Unlock()

	if latest := c.latest; latest != nil {
		select {
		case <-latest.done:
			if time.Now().Before(latest.currentUntil) {
				return latest
			}
		default:
			return latest
		}
	}

	lookup := &slotLookup{done: make(chan struct{})}
	c.latest = lookup
	go func() {
		defer close(lookup.done)
		lookup.err = c.lookUpSlots()

		// The first success may have come from slots that the client has had for a long time.
		isFirstSuccess := lookup.err == nil && !c.loaded.Swap(true)
		if !isFirstSuccess && !errors.Is(lookup.err, errNoSlots) {
			lookup.currentUntil = time.Now().Add(reloadInterval)
		}
	}()
	return lookup
}

// lookUpSlots makes the client fetch the slots. It returns with the first lookup that does, and
// leaves the others behind.
func (c *cluster) lookUpSlots() error {
	// The lookups outlive this call. go-redis 9.24 runs only one at a time, and if that was cancelled
	// after waiting for a hung node, it would not go on to the next node.
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	context.AfterFunc(ctx, cancel)
	giveUp := time.After(driver.TripLimit)
	done := make(chan error, maxLookups+1)

	// The client may know the slots from the service's own commands. An error shows nothing, because
	// it may concern only the master of this key.
	if !c.loaded.Load() {
		go func() {
			if _, err := c.client.MasterForKey(ctx, "any"); err == nil {
				done <- nil
			}
		}()
	}

	for started := 0; ; started++ {
		if started < maxLookups {
			// Unlike ReloadState, ForEachMaster asks again even while an earlier reload hangs.
			go func() { done <- c.client.ForEachMaster(ctx, func(context.Context, *redis.Client) error { return nil }) }()
		}
		select {
		case err := <-done:
			return err
		case <-giveUp:
			return errNoSlots
		case <-time.After(lookupDelay):
		}
	}
}
