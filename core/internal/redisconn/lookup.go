package redisconn

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// go-redis asks one random node for the slots, and waits for seconds if that node hangs. In the
	// meantime a master that was replaced long ago would look like an outage. So up to maxLookups
	// lookups run side by side, started lookupDelay apart.
	maxLookups = 6
	// lookupTimeout ends a lookup on a client that has no timeouts of its own.
	lookupTimeout = 30 * time.Second
	// reloadInterval is the shortest time between two reloads of the slots.
	reloadInterval = 200 * time.Millisecond
)

// lookupDelay is a variable for tests. It is read when a router is created.
var lookupDelay = 100 * time.Millisecond

var errNoSlots = fmt.Errorf("the Cluster's slots are not known yet: %w", context.DeadlineExceeded)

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
		lookup.err = callClient(c.refresh)

		// The first success may have come from slots that the client has had for a long time.
		isFirstSuccess := lookup.err == nil && !c.loaded.Swap(true)
		if !isFirstSuccess && !errors.Is(lookup.err, errNoSlots) {
			lookup.currentUntil = time.Now().Add(reloadInterval)
		}
	}()
	return lookup
}

// refresh loads the slots. If a wrapper has replaced its client, it switches to the new one.
func (c *cluster) refresh() error {
	client, ok := unwrapClient(c.given).(*redis.ClusterClient)
	if !ok || client == c.client.Load() {
		return c.lookUpSlots(c.client.Load())
	}

	c.nodes.Clear()
	if err := c.lookUpSlots(client); err != nil {
		return err
	}
	c.client.Store(client)
	for slot := range c.lastMaster {
		c.lastMaster[slot].Store(nil)
	}
	return nil
}

// lookUpSlots makes client fetch the slots. It returns with the first lookup that does, and leaves
// the others behind.
func (c *cluster) lookUpSlots(client *redis.ClusterClient) error {
	// The lookups outlive this call. go-redis 9.24 runs only one at a time, and if that was cancelled
	// after waiting for a hung node, it would not go on to the next node.
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	context.AfterFunc(ctx, cancel)
	giveUp := time.After(driver.TripLimit)
	done := make(chan error, maxLookups+1)

	for started := 0; ; started++ {
		if started < maxLookups {
			go func() { done <- callClient(func() error { return c.lookUpMasters(ctx, client) }) }()
		}

		// The first lookup is slow, but the client may know the slots from the service's own commands.
		// An error shows nothing, because it may concern only the master of this key.
		if started == 1 && !c.loaded.Load() {
			go tryClient(func() {
				if _, err := client.MasterForKey(ctx, "any"); err == nil {
					done <- nil
				}
			})
		}

		select {
		case err := <-done:
			return err
		case <-giveUp:
			return errNoSlots
		case <-time.After(c.lookupDelay):
		}
	}
}

// lookUpMasters is one lookup of the slots.
func (c *cluster) lookUpMasters(ctx context.Context, client *redis.ClusterClient) error {
	var mu sync.Mutex
	masters := map[string]*node{}

	// Unlike ReloadState, ForEachMaster asks again even while an earlier reload hangs.
	err := client.ForEachMaster(ctx, func(_ context.Context, master *redis.Client) error {
		// Clone the master's client now, before any request makes it connect. In go-redis 9.17 cloning
		// races with the set-up of a connection.
		n := c.nodeOf(master)

		mu.Lock()
		defer mu.Unlock()
		masters[master.Options().Addr] = n
		return nil
	})
	if err == nil {
		c.findOmittedSlots(ctx, client, masters)
	}
	return err
}

// findOmittedSlots finds the slots of those masters, given by address, to which client routes
// nothing. In Redis 8.8, CLUSTER SHARDS omits the slots of a failed master, and go-redis 9.24 then
// names a random healthy node for them. CLUSTER SLOTS still lists them.
func (c *cluster) findOmittedSlots(ctx context.Context, client *redis.ClusterClient, masters map[string]*node) {
	const sampleStep = 64 // a master with fewer slots may be missed, which only costs the command below

	var witness *node
	for slot := 0; slot < slotCount && len(masters) > 0; slot += sampleStep {
		master, err := client.MasterForKey(ctx, slotTag(slot))
		if err != nil {
			continue
		}
		if addr := master.Options().Addr; masters[addr] != nil {
			witness = masters[addr]
			delete(masters, addr)
		}
	}
	if len(masters) == 0 || witness == nil {
		c.omitted.Store(nil)
		return
	}

	ctx, cancel := context.WithTimeout(ctx, driver.TripLimit)
	defer cancel()
	slots, err := witness.client.ClusterSlots(ctx).Result()
	if err != nil {
		return
	}

	var omitted []slotRange
	for _, s := range slots {
		if len(s.Nodes) > 0 && masters[s.Nodes[0].Addr] != nil {
			omitted = append(omitted, slotRange{s.Start, s.End, masters[s.Nodes[0].Addr]})
		}
	}
	c.omitted.Store(&omitted)
}
