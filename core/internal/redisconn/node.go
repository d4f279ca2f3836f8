package redisconn

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// maxBatch requests are sent even if there is no room, so that the last of them still gets its
	// reply in time from a slow server.
	maxBatch = 400
	// maxYields limits how often a sender yields to callers that may join its pipeline. More than
	// this does not raise the throughput.
	maxYields = 4
	// deadlineSlack is how much earlier than its deadline a pipeline may end.
	deadlineSlack = 50 * time.Millisecond
)

var errTooManyReplicaWaits = errors.New("half of the Redis client's pool is already waiting for replicas: raise PoolSize")

// node sends requests to one server.
//
// A request is sent at once while fewer than maxInFlight pipelines are in flight, so that it does
// not wait for another key's round trip. Beyond that, requests share the next pipeline, which the
// first of their callers sends.
type node struct {
	client redis.UniversalClient // sends the commands
	pool   *redis.Client         // owns the connections; nil if it is not known
	health *health               // nil if pool is
	// isClone is set if client is a clone of pool: see withoutRetries.
	isClone bool
	// detached is set if the client may block past a deadline.
	detached bool

	maxInFlight int
	// replicaWaits is a semaphore. WAIT blocks its connection, so it gets only half of the pool.
	replicaWaits chan struct{}
	// hooks is the effect of the hooks of a Cluster node's own client: see rewritesKeys.
	hooks     hookEffect
	hooksOnce sync.Once

	mu       sync.Mutex
	inFlight []*pipeline // those that count against maxInFlight, oldest first
	next     *pipeline   // the one that requests can join, or nil
	window   *window
}

// newNode returns a node for the server of pool. It sends through rdb, which is pool, a wrapper of
// it or, if pool is nil, any client.
func newNode(rdb redis.UniversalClient, pool *redis.Client) *node {
	n := &node{client: rdb, pool: pool, detached: true}
	if pool == nil {
		return n
	}

	o := pool.Options()
	n.health = newServerHealth(o)
	n.maxInFlight = max(o.PoolSize/4, 1)
	n.replicaWaits = make(chan struct{}, max(o.PoolSize/2, 1))
	if rdb == redis.UniversalClient(pool) {
		client := withoutRetries(pool)
		n.client, n.isClone, n.detached = client, client != pool, mayBlockInSetup(o)
	}
	return n
}

// through returns a node for the same server that sends through rdb exactly as it is configured.
func (n *node) through(rdb redis.UniversalClient) *node {
	return &node{client: rdb, pool: n.pool, health: n.health, replicaWaits: n.replicaWaits, detached: true}
}

// rewritesKeys reports whether the hooks of a Cluster node's own client rewrite keys.
func (n *node) rewritesKeys(b Builder) bool {
	n.hooksOnce.Do(func() {
		n.hooks = recoverHookPanic(func() hookEffect {
			return clientHookEffect(context.Background(), n.pool, b.UnusedKey())
		})
	})
	return n.hooks.rewritesKeys
}

// send sends r once. If it returns nil, each of the commands of r has a reply. Otherwise they must
// not be read.
func (n *node) send(r *Request) error {
	// A request with little time left would cut short the pipeline of others.
	late := time.Until(r.deadline) < replyTimeout
	needsOwnPipeline := r.isSolo() || r.replicaWait > 0 || late

	var err error
	if n.maxInFlight == 0 || needsOwnPipeline {
		err = n.sendSolo(r)
	} else {
		err = n.sendShared(r)
	}
	r.recordSend(err)
	return err
}

func (n *node) sendSolo(r *Request) error {
	p := newPipeline(r)
	p.started = time.Now()
	limit, cancel := context.WithDeadline(context.Background(), r.deadline)
	defer cancel()
	p.limit, p.timeout = limit, n.replyTimeout()+r.replicaWait
	if r.isSolo() {
		p.timeout = time.Until(r.deadline)
	}

	if r.server != nil && r.server.health != nil {
		defer time.AfterFunc(replyTimeout, r.server.health.startProbe).Stop()
	}

	if r.replicaWait > 0 && n.replicaWaits != nil {
		select {
		case n.replicaWaits <- struct{}{}:
			defer func() { <-n.replicaWaits }()
			p.started = time.Now()
		case <-limit.Done():
			r.sent = &Secret{} // so that it counts as not written
			return errTooManyReplicaWaits
		}
	}
	return n.exchange(p)
}

func (n *node) sendShared(r *Request) error {
	n.mu.Lock()
	if p := n.next; p != nil { // another caller is about to send it
		n.joinLocked(p, r)
		n.mu.Unlock()
		<-p.done
		return p.err
	}

	p := newPipeline(r)
	if len(n.inFlight) == 0 {
		n.startLocked(p)
	} else {
		n.gatherLocked(p)
	}
	w := n.windowLocked(p)
	n.mu.Unlock()

	p.limit, p.timeout = w.ctx, n.replyTimeout()
	p.err = n.exchange(p)
	w.pending.Add(-1)

	// Start the next pipeline before waking the callers of this one, or it would have to wait for
	// the CPU behind all of them.
	n.mu.Lock()
	if i := slices.Index(n.inFlight, p); i >= 0 {
		n.inFlight = slices.Delete(n.inFlight, i, i+1)
	}
	nextIsWaiting := n.next != nil && n.next.ready != nil
	if nextIsWaiting && len(n.inFlight) < n.maxInFlight {
		n.startLocked(n.next)
	}
	n.mu.Unlock()

	if p.done != nil {
		close(p.done)
	}
	return p.err
}

func (n *node) joinLocked(p *pipeline, r *Request) {
	p.requests = append(p.requests, r)
	if p.done == nil {
		p.done = make(chan struct{})
	}
	if len(p.requests) >= maxBatch {
		n.startLocked(p)
	}
}

// gatherLocked lets other requests join p, and returns when p has been started. It releases the
// mutex in between.
func (n *node) gatherLocked(p *pipeline) {
	// Under load, other callers are already runnable. Yield for as long as that makes them join.
	n.next = p
	for yields, size := 0, 0; yields < maxYields && n.next == p && len(p.requests) > size; yields++ {
		size = len(p.requests)
		n.mu.Unlock()
		runtime.Gosched()
		n.mu.Lock()
	}

	for n.next == p {
		// A silent pipeline gives up its place, so that a few dead connections do not stop everyone.
		stallTimeout := n.stallTimeout()
		for len(n.inFlight) > 0 && time.Since(n.inFlight[0].started) >= stallTimeout {
			n.inFlight = slices.Delete(n.inFlight, 0, 1)
		}
		if len(n.inFlight) < n.maxInFlight {
			n.startLocked(p)
			return
		}

		if p.ready == nil {
			p.ready = make(chan struct{})
		}
		oldestIsSilent := time.NewTimer(stallTimeout - time.Since(n.inFlight[0].started))
		n.mu.Unlock()
		select {
		case <-p.ready:
		case <-oldestIsSilent.C:
		}
		oldestIsSilent.Stop()
		n.mu.Lock()
	}
}

// startLocked closes p to further requests and lets its sender proceed.
func (n *node) startLocked(p *pipeline) {
	n.next = nil
	p.started = time.Now()
	n.inFlight = append(n.inFlight, p)
	if p.ready != nil {
		close(p.ready)
	}
}

// window holds the timers of the pipelines whose deadlines are within deadlineSlack of each other.
// A timer for each pipeline would add 5 % to the cost of a lock.
type window struct {
	ctx      context.Context
	deadline time.Time
	pending  atomic.Int32 // pipelines that have not returned
}

// windowLocked adds p to a window that ends no later than the earliest deadline of its requests.
func (n *node) windowLocked(p *pipeline) *window {
	deadline := p.requests[0].deadline
	for _, r := range p.requests[1:] {
		if r.deadline.Before(deadline) {
			deadline = r.deadline
		}
	}

	w := n.window
	if w == nil || deadline.Before(w.deadline) || deadline.Sub(w.deadline) > deadlineSlack {
		// The slack is split, because callers reach this point slightly out of order.
		w = n.newWindow(deadline.Add(-deadlineSlack / 5))
		n.window = w
	}
	w.pending.Add(1)
	return w
}

func (n *node) newWindow(deadline time.Time) *window {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	context.AfterFunc(ctx, cancel)
	w := &window{ctx: ctx, deadline: deadline}

	// Start the probe early, so that its result is known when the requests time out.
	time.AfterFunc(replyTimeout, func() {
		if w.pending.Load() > 0 {
			n.health.startProbe()
		}
	})
	return w
}

// exchange sends p and waits for its replies.
func (n *node) exchange(p *pipeline) (err error) {
	// Hooks see the caller's trace, unless the pipeline belongs to several callers.
	p.values = context.Background()
	if len(p.requests) == 1 {
		p.values = p.requests[0].Context
	}
	if n.health != nil {
		n.health.noteUse(p.started)
	}

	if commands := p.buildCommands(); n.detached {
		err = p.exchangeDetached(n.client, commands)
	} else {
		err = p.exchange(n.client, commands)
	}

	if n.health != nil && isReply(err) {
		n.health.replies.Add(1)

		// The latency excludes the set-up of a connection. With WAIT it would be that of the replicas.
		if setup := time.Duration(p.written.Load()); setup > 0 && p.requests[0].replicaWait == 0 {
			n.health.latency.Store(int64(time.Since(p.started) - setup))
		}
	}
	return err
}

// stallTimeout returns how long a pipeline may be silent before it gives up its place: several times
// what a reply usually takes, and never longer than replyTimeout.
func (n *node) stallTimeout() time.Duration {
	const (
		floor            = 20 * time.Millisecond // above the noise of a busy machine
		beforeFirstReply = 100 * time.Millisecond
	)

	latency := time.Duration(n.health.latency.Load())
	if latency == 0 {
		return beforeFirstReply
	}
	return min(max(4*latency, floor), replyTimeout)
}

// replyTimeout returns how long to wait for a reply from this server before sending again.
func (n *node) replyTimeout() time.Duration {
	if n.health == nil {
		return replyTimeout
	}
	return max(replyTimeout, 2*time.Duration(n.health.latency.Load()))
}
