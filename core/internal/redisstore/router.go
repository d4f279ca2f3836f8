package redisstore

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// maxRetries is how often a request is sent again after a failure, not counting stale
	// connections. It is the default of go-redis.
	maxRetries = 3
	// redirectBackoff is the pause before a request returns to a slot that is migrating.
	redirectBackoff = 20 * time.Millisecond
)

// router finds the server of a request, sends it there, and retries where that can help.
type router struct {
	unusable error // why the client cannot be used; the other fields are unset then

	// entry is the only server, or the Cluster as long as the key's master is not known.
	entry *node
	// viaClient sends through the user's client unchanged. It is used for hooks that rewrite keys,
	// and to follow the redirections of a Cluster.
	viaClient *node
	cluster   *cluster // nil for one server

	// hooks may be read once hooksKnown is set.
	hooks       hookEffect
	hooksKnown  atomic.Bool
	detectHooks func(ctx context.Context, key string) hookEffect
	detectOnce  sync.Once
	detected    chan struct{}
	dryRunKey   string
	// unseenValues are the context keys that the hooks look up, and that no dry run has had a value
	// for. It may be nil.
	unseenValues atomic.Pointer[[]any]

	counterPerSlot atomic.Bool // each slot has its own fence counter, and no command crosses slots
	counterKnown   atomic.Bool // a script has shown whether counterPerSlot is needed
	hasWritten     atomic.Bool // the server has accepted a write
	metReplica     atomic.Bool // a Sentinel client has had the reply READONLY
}

// init prepares the router for rdb.
func (rt *router) init(rdb redis.UniversalClient) {
	inner := unwrapClient(rdb)
	if rt.unusable = checkClient(inner); rt.unusable != nil {
		return
	}

	switch inner := inner.(type) {
	case *redis.Client:
		rt.entry = newNode(rdb, inner)
		rt.viaClient = rt.entry.through(rdb)
		rt.detectHooks = func(ctx context.Context, key string) hookEffect { return clientHookEffect(ctx, inner, key) }
	case *redis.ClusterClient:
		rt.cluster = &cluster{given: rdb}
		rt.cluster.client.Store(inner)
		rt.entry = &node{health: newSeedHealth(inner.Options())}
		rt.viaClient = newNode(rdb, nil)
		rt.detectHooks = func(ctx context.Context, key string) hookEffect { return clusterHookEffect(ctx, rdb, key) }
		rt.counterPerSlot.Store(true)
	default:
		// Nothing is known about this client, so assume the worst: that it rewrites keys.
		rt.entry = newNode(rdb, nil)
		rt.viaClient = rt.entry
		rt.hooks.rewritesKeys = true
		rt.hooksKnown.Store(true)
	}
}

// prepare learns what must be known about the client before r can be built, and checks that r is
// safe with it. Only the first requests have to wait for anything.
func (rt *router) prepare(r *request) error {
	if rt.unusable != nil {
		return rt.unusable
	}
	r.server, r.unwritten = rt.entry, true

	if rt.cluster != nil {
		if err := rt.cluster.load(r.deadline, rt.entry.health); err != nil && !rt.divertToWrapper(r, err) {
			return rt.classifyError(r, err)
		}
	}
	if err := rt.examineHooks(r); err != nil {
		r.server = nil
		return rt.classifyError(r, err)
	}

	if rt.cluster != nil && rt.hooks.prefix != "" {
		r.keys = r.keys.behind(rt.hooks.prefix)
	}
	return rt.checkHooks(r)
}

// rewritesKeys reports whether the client is known to rewrite keys.
func (rt *router) rewritesKeys() bool { return rt.hooksKnown.Load() && rt.hooks.rewritesKeys }

// checkHooks returns an error if r cannot be made safe with the client's hooks.
func (rt *router) checkHooks(r *request) error {
	const advice = "use a client without that hook, and WithPrefix"

	switch {
	case rt.hooks.err != nil || !rt.hooks.rewritesKeys:
		return rt.hooks.err
	case r.followUp != nil && rt.hooks.pipelinesDiffer:
		return unsafeClient("a hook of the Redis client rewrites keys differently in pipelines, which WithReplicas and RedLock need: %s", advice)
	case r.replicaWait > 0 && rt.cluster != nil:
		return unsafeClient("WithReplicas cannot send WAIT to the key's master through a hook that rewrites keys: %s", advice)
	case r.replicaWait > 0 && rt.entry.pool == nil:
		return unsafeClient("WithReplicas cannot send WAIT to the key's master through %T: embed the go-redis client in that type", rt.entry.client)
	}
	return nil
}

// execute sends r, whose action is one command, until it has a final reply or no time left. It
// returns the error of that command.
func (rt *router) execute(r *request) error {
	for {
		err := rt.send(r)
		if err == nil {
			err = r.replyError()
		}
		if isNonLocalKey(err) {
			r.replyLost, err = true, errSlotMigrating // the script may have written before it failed
			if rt.cluster != nil {
				rt.cluster.reload() // on Valkey, a former master fails in the same way
			}
		}

		if err == nil || hasErrorPrefix(err, replyNoScript) {
			return err
		}
		if !rt.useCounterPerSlot(r, err) && !splitFromBatch(r, err) && !rt.reroute(r, err) {
			return err
		}
	}
}

// executeCommand is like execute for a given command.
func (rt *router) executeCommand(r *request, command redis.Cmder) error {
	// It must not be sent again while an abandoned call still uses it, so it gets all the time.
	r.action, r.solo = &rawCommand{command, slices.Clone(command.Args())}, true
	return rt.execute(r)
}

// noteWrite records that the server has accepted a write.
func (rt *router) noteWrite() {
	if !rt.hasWritten.Load() {
		rt.hasWritten.Store(true)
	}
}

// useCounterPerSlot handles a Cluster node or proxy behind a client that is unaware of slots. It
// reports whether r should be sent again.
func (rt *router) useCounterPerSlot(r *request, err error) bool {
	if !isCrossSlot(err) || r.counter == r.keys.counter(true) {
		return false
	}
	rt.counterPerSlot.Store(true)
	return true
}

// splitFromBatch reports whether r should be sent again alone, because the error may have been
// caused by another key of its batch. A script that fails has released nothing.
func splitFromBatch(r *request, err error) bool {
	if r.batchSize <= 1 || !isReply(err) || hasErrorPrefix(err, refusalReplies...) {
		return false
	}
	r.batch, r.batchSize = single, 1
	return true
}

// reroute reports whether r should be sent again because its key may be on another node of the
// Cluster.
func (rt *router) reroute(r *request, err error) bool {
	if rt.cluster == nil || time.Until(r.deadline) < 2*deadlineSlack {
		return false
	}
	if isRedirect(err) {
		rt.followRedirect(r, err)
		return true
	}

	mayBeReplaced := gotNoConnection(err) || errors.Is(err, errMasterFailed) || hasErrorPrefix(err, replyClusterDown, replyReadOnly)
	if !mayBeReplaced || r.server == nil {
		return false
	}
	r.redirected = false
	rt.cluster.awaitReload(r.deadline)
	master, masterErr := rt.cluster.master(r.keys)
	return (masterErr == nil && master != r.server) || rt.divertToWrapper(r, err)
}

// divertToWrapper reports whether r should be sent through the user's wrapper, because the Cluster
// client in it is closed. The wrapper may keep its new client where it cannot be found.
func (rt *router) divertToWrapper(r *request, err error) bool {
	// The wrapper would send WAIT to any node.
	r.viaWrapper = rt.cluster.mayBeRetired(err) && r.followUp == nil
	return r.viaWrapper
}

// followRedirect prepares r for another send after MOVED, ASK or TRYAGAIN.
func (rt *router) followRedirect(r *request, err error) {
	moved := hasErrorPrefix(err, replyMoved)
	if moved {
		r.wasMoved = true
		rt.cluster.reload()
	}
	if !moved && r.keyScope == allKeysOrLock {
		// During a migration neither node accepts a command on several keys if one is missing.
		r.keyScope, r.batch, r.fence, r.redirected = lockInPlaceOfAll, single, 0, false
		return
	}

	// The client would send WAIT to any node.
	clientCanFollow := r.followUp == nil
	namesNode := moved || hasErrorPrefix(err, replyAsk)
	if clientCanFollow && namesNode && !r.redirected {
		r.redirected = true
		return
	}

	r.redirected = false
	if moved {
		rt.cluster.awaitReload(r.deadline)
	}
	time.Sleep(redirectBackoff)
}

// send sends r until it gets replies, or another attempt is pointless. Repeating a request is safe:
// an owner that already holds the key is granted it again.
func (rt *router) send(r *request) error {
	retries, staleRetries := maxRetries, -1
	for {
		n, err := rt.route(r)
		if err != nil {
			return err
		}
		if err = n.send(r); !isReply(err) {
			rt.investigate(r, err)
		}

		switch {
		case time.Until(r.deadline) < 2*deadlineSlack:
			return err
		case rt.isStaleConn(r, err):
			// Each attempt uses up one idle connection, and all of them may be stale.
			if staleRetries < 0 {
				staleRetries = maxRetries + idleConnsOf(r.server)
			}
			if staleRetries == 0 {
				return err
			}
			staleRetries--
		case err != nil && isTransient(err) && retries > 0:
			retries--
		default:
			return err
		}
	}
}

// investigate starts, in the background, what may explain a missing reply.
func (rt *router) investigate(r *request, err error) {
	if rt.cluster != nil {
		rt.cluster.reload()
	}
	if isTimeout(err) && r.server != nil && r.server.health != nil {
		r.server.health.startProbe()
	}
}

// isStaleConn reports whether a send may have failed only because its connection was old: the
// server has closed it, or has become a replica while its name now points to the new master.
func (rt *router) isStaleConn(r *request, err error) bool {
	if err != nil {
		return isBrokenConn(err) && !isDialError(err) && !r.oversized
	}
	return rt.cluster == nil && hasErrorPrefix(r.replyError(), replyReadOnly)
}

// isTransient reports whether a send that got no reply is worth repeating. go-redis has already
// repeated a failed dial.
func isTransient(err error) bool {
	return errors.Is(err, redis.ErrPoolTimeout) || isTimeout(err) && !isDialError(err)
}

func idleConnsOf(n *node) int {
	if n == nil || n.pool == nil {
		return 0
	}
	return idleConns(n.pool)
}

// route sets the routing fields of r and returns the node through which to send it.
func (rt *router) route(r *request) (*node, error) {
	r.counter = r.keys.counter(rt.counterPerSlot.Load())

	if rt.cluster != nil {
		if err := rt.findMaster(r); err != nil {
			return nil, err
		}
	}

	// A clone may lack the hooks, and would then go past a mock to a real server.
	bypassesMock := rt.hooks.passesNothing && rt.entry.isClone
	if rt.hooks.rewritesKeys || bypassesMock || r.redirected || r.viaWrapper {
		return rt.viaClient, nil
	}
	return r.server, nil
}

// findMaster sets r.server to the master of the key's slot.
func (rt *router) findMaster(r *request) error {
	r.server, r.unwritten = nil, true
	if r.viaWrapper || (rt.hooks.rewritesKeys && !rt.hooks.keepsSuffix) {
		return nil
	}

	master, err := rt.cluster.master(r.keys)
	if err != nil {
		r.server = rt.entry
		return err
	}
	r.server = master

	// Such a hook runs after the node was chosen, and again after each redirection.
	if master.rewritesKeys(r.keys) {
		return unsafeClient("a hook on the nodes of the Cluster client rewrites keys: add it to the Cluster client instead, or use WithPrefix")
	}
	return nil
}

// masterAddr returns the address of the key's master in a Cluster, or "" if that is not known.
func (rt *router) masterAddr(keys lockKeys) string {
	if rt.cluster == nil || !rt.cluster.loaded.Load() {
		return ""
	}
	if rt.rewritesKeys() {
		if !rt.hooks.keepsSuffix {
			return ""
		}
		keys = keys.behind(rt.hooks.prefix)
	}

	master, err := rt.cluster.master(keys)
	if err != nil {
		return ""
	}
	return master.pool.Options().Addr
}
