package redisconn

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// Router sends requests through a user's client, which it neither closes nor changes. Its methods
// may be called concurrently.
type Router struct {
	unusable error // why the client cannot be used; the other fields are unset then

	// entry is the only server, or the Cluster as long as the key's master is not known.
	entry *node
	// viaClient sends through the user's client unchanged. It is used for hooks that rewrite keys,
	// and to follow the redirections of a Cluster.
	viaClient *node
	cluster   *cluster // nil for one server

	hooks   hookCheck
	watcher watcher

	timesProbe bool        // see TimeProbe
	hasWritten atomic.Bool // the server has accepted a write
	metReplica atomic.Bool // a Sentinel client has had the reply READONLY
}

// New returns a router for rdb. It makes no network call.
func New(rdb redis.UniversalClient) *Router {
	inner := unwrapClient(rdb)
	rt := &Router{unusable: checkClient(inner)}
	if rt.unusable != nil {
		return rt
	}

	switch inner := inner.(type) {
	case *redis.Client:
		rt.entry = newNode(rdb, inner)
		rt.viaClient = rt.entry.through(rdb)
		rt.hooks.detect = func(ctx context.Context, key string) hookEffect { return clientHookEffect(ctx, inner, key) }
	case *redis.ClusterClient:
		rt.cluster = &cluster{given: rdb, lookupDelay: lookupDelay}
		rt.cluster.client.Store(inner)
		rt.entry = &node{health: newSeedHealth(inner.Options())}
		rt.viaClient = newNode(rdb, nil)
		rt.hooks.detect = func(ctx context.Context, key string) hookEffect { return clusterHookEffect(ctx, rdb, key) }
	default:
		// Nothing is known about this client, so assume the worst: that it rewrites keys.
		rt.entry = newNode(rdb, nil)
		rt.viaClient = rt.entry
		rt.hooks.effect.rewritesKeys = true
		rt.hooks.known.Store(true)
	}

	// go-redis 9.17 crashes when a client that WithTimeout has returned subscribes.
	if rt.entry.pool == nil || poolStats(rt.entry.pool) != nil {
		rt.watcher.rdb = rdb
	}
	return rt
}

// Check returns an error if the client cannot be used.
func (rt *Router) Check() error { return rt.unusable }

// IsCluster reports whether the client is known to be that of a Cluster.
func (rt *Router) IsCluster() bool { return rt.cluster != nil }

// Subscribe calls wake with each message on the channel, until stop is called. It calls wake with ""
// whenever a message may have been missed, which includes the start.
func (rt *Router) Subscribe(channel string, wake func(message string)) (stop func()) {
	// Hooks rewrite the name of the channel in a script, but never see a subscription.
	if !rt.watcher.isUsable() || rt.hooks.rewritesKeys() {
		go wake("")
		return func() {}
	}
	return rt.watcher.add(channel, &wake)
}

// CanSubscribe reports whether [Router.Subscribe] can be expected to deliver messages.
func (rt *Router) CanSubscribe() bool { return rt.watcher.works() && !rt.hooks.rewritesKeys() }

// Close closes the pub/sub connection, unless it still has subscribers. It also waits for the
// router's own dials through a Sentinel client. Both together take replyTimeout at most.
func (rt *Router) Close() error {
	deadline := time.Now().Add(replyTimeout)
	err := rt.watcher.close()
	if rt.entry != nil {
		rt.entry.health.awaitSentinelDials(deadline)
	}
	return err
}

// route sets the routing fields of r and returns the node through which to send it.
func (rt *Router) route(r *Request) (*node, error) {
	if rt.cluster != nil {
		if err := rt.findMaster(r); err != nil {
			return nil, err
		}
	}

	// A clone may lack the hooks, and would then go past a mock to a real server.
	bypassesMock := rt.hooks.effect.passesNothing && rt.entry.isClone
	if rt.hooks.effect.rewritesKeys || bypassesMock || r.redirected || r.viaWrapper {
		return rt.viaClient, nil
	}
	return r.server, nil
}

// findMaster sets r.server to the master of the key's slot.
func (rt *Router) findMaster(r *Request) error {
	r.server, r.unwritten = nil, true

	// The slot cannot be computed for a hook that does more than add a prefix.
	if r.viaWrapper || (rt.hooks.effect.rewritesKeys && !rt.hooks.effect.keepsSuffix) {
		return nil
	}

	master, err := rt.cluster.master(r.Key, r.Slot)
	if err != nil {
		r.server = rt.entry
		return err
	}
	r.server = master

	// Such a hook runs after the node was chosen, and again after each redirection.
	if master.rewritesKeys(r.Builder) {
		return unsafeClient("a hook on the nodes of the Cluster client rewrites keys: add it to the Cluster client instead, or use WithPrefix")
	}
	return nil
}

// MasterAddr returns the address of the key's master in a Cluster, or "" if that is not known.
func (rt *Router) MasterAddr(key string, slot Slot) string {
	if rt.cluster == nil || !rt.cluster.loaded.Load() {
		return ""
	}
	if rt.hooks.rewritesKeys() {
		if !rt.hooks.effect.keepsSuffix {
			return ""
		}
		slot = slotBehind(rt.hooks.effect.prefix, key)
	}

	master, err := rt.cluster.master(key, slot)
	if err != nil {
		return ""
	}
	return master.pool.Options().Addr
}
