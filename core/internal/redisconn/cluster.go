package redisconn

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// cluster tracks which master serves which slot.
type cluster struct {
	given  redis.UniversalClient // the user's client, which may be a wrapper
	client atomic.Pointer[redis.ClusterClient]

	lookupDelay time.Duration // see maxLookups

	loaded atomic.Bool // the client knows the slots, so MasterForKey does not block
	// nodes maps each *redis.Client that was a master to its *node. Entries of servers that are gone
	// are kept, and take a few kilobytes each.
	nodes sync.Map
	// lastMaster holds the node that served each slot most recently.
	lastMaster [slotCount]atomic.Pointer[node]
	// omitted holds the slots that the client has no master for: see findOmittedSlots. It may be nil.
	omitted atomic.Pointer[[]slotRange]

	mu     sync.Mutex
	latest *slotLookup // nil before the first
}

// slotLookup is one attempt to load the slots. Its other fields may be read once done is closed.
type slotLookup struct {
	done         chan struct{}
	currentUntil time.Time // until when no other lookup is started
	err          error
}

// slotRange is the slots of one master, from first to last.
type slotRange struct {
	first, last int
	master      *node
}

// master returns the node that serves key. The slots must be loaded.
func (c *cluster) master(key string, slot Slot) (*node, error) {
	if n := c.omittedMaster(slot.number); n != nil {
		return n, nil
	}
	last := c.lastMaster[slot.number].Load()

	client, err := c.client.Load().MasterForKey(context.Background(), slot.hookPrefix+key)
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

	n := c.nodeOf(client)
	c.lastMaster[slot.number].Store(n)
	return n, nil
}

// omittedMaster returns the master of slot if the client does not know it, and otherwise nil.
func (c *cluster) omittedMaster(slot int) *node {
	if omitted := c.omitted.Load(); omitted != nil {
		for _, r := range *omitted {
			if r.first <= slot && slot <= r.last {
				return r.master
			}
		}
	}
	return nil
}

// mayBeRetired reports whether err may come from a client that its wrapper has replaced.
func (c *cluster) mayBeRetired(err error) bool {
	_, isBare := c.given.(*redis.ClusterClient)
	return !isBare && errors.Is(err, redis.ErrClosed)
}

func (c *cluster) nodeOf(client *redis.Client) *node {
	known, ok := c.nodes.Load(client)
	if !ok {
		known, _ = c.nodes.LoadOrStore(client, newNode(client, client))
	}
	return known.(*node)
}
