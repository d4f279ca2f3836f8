package redisstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// node carries requests to one server. A lone caller's commands go out at once. While they are under way others gather, and then go
// together, as one pipeline, which the first of them sends. They go earlier when they are many, or when the trip before takes longer than
// patience: a few dead connections must not stop everybody.
type node struct {
	client redis.UniversalClient
	hooks  bool // the client may have some, which want to see the caller's trace
	// alone: the client finds its way by itself, may send twice, and may not return in time. Each call has a goroutine of its own
	// then, which is left behind if need be.
	alone bool
	waits chan struct{} // a place for each who waits for replicas, on a connection of his own: half of the pool is left to the others

	fewTrips int // so many leave room in the pool

	mu       sync.Mutex
	away     *pipeline // the latest that is under way: others wait for it
	gathered *pipeline // those who do; nil: nobody
	trips    int       // how many are under way
	enough   *time.Timer

	limit  context.Context // shared by the trips that begin within some ms
	newest time.Time       // until when a trip may begin with it
}

const (
	patience = time.Millisecond
	// manyRequests go without waiting while few trips are under way. So the server works on one trip while the next is written, which
	// saves 128 goroutines a fifth of their time.
	manyRequests = 48
	// mostRequests go in any case: the last of them still has its reply in time when the server is slow.
	maxBatch = 400
	// mostResult is how many bytes of an answer that is to be kept travel with others.
	maxBatchedResult = 64 << 10
	// sendLimit is for how long a reply is waited for, give or take sendSlack.
	replyTimeout, sendSlack = 500 * time.Millisecond, 50 * time.Millisecond
)

// newNode returns a node that obeys our limits, whatever the client's settings are. A clone shares the client's connections, but has
// lost its hooks, so a client that does as we need is used as it is. What is no *redis.Client cannot be cloned.
func newNode(rdb redis.UniversalClient) *node {
	client, ok := rdb.(*redis.Client)
	if !ok {
		return &node{client: rdb, alone: true}
	}
	o := client.Options()
	interferes := func(timeout time.Duration) bool { return timeout != 0 && timeout < driver.TripLimit } // below 0 no deadline is set at all
	if !o.ContextTimeoutEnabled || o.MaxRetries != 0 || interferes(o.ReadTimeout) || interferes(o.WriteTimeout) {
		client = client.WithTimeout(driver.TripLimit) // each trip has its own limit
		client.Options().ContextTimeoutEnabled = true
		client.Options().MaxRetries = 0 // else a release whose reply was lost looks like a loss
	}
	n := &node{client: client, hooks: client == rdb, waits: make(chan struct{}, max(o.PoolSize/2, 1)), fewTrips: min(o.PoolSize/4, 4)}
	n.enough = time.AfterFunc(patience, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.next()
	})
	return n
}

// trip is one pipeline: the requests of one caller or more.
type pipeline struct {
	requests []*request
	deadline time.Time     // when it is given up; zero: after sendLimit
	turn     chan struct{} // tells the first caller, who makes the trip, that he may; nil: at once
	done     chan struct{} // closed when the replies are there; nil when nobody else can wait for them
	err      error         // why there are none
}

// send has the server carry out r, and returns when each of its commands has a reply, or an error of its own. The error says why
// there are none; the commands must not be looked at then.
func (n *node) send(r *request) (err error) {
	late := r.last && time.Until(r.deadline) < replyTimeout // it would cut short the trip of others
	if n.alone || r.wait > 0 || r.large || late {
		err = n.sendAlone(r)
	} else {
		err = n.sendTogether(r)
	}
	r.replyLost = r.replyLost || isReplyLost(err)
	return err
}

func (n *node) sendAlone(r *request) error {
	limit := time.Until(r.deadline)
	if r.wait > 0 && !n.alone { // there is time to send it again
		limit = min(limit, replyTimeout+r.wait)
	}
	ctx, cancel := context.WithTimeout(r.ctx, limit)
	defer cancel()
	commands := buildCommands(r)
	if n.alone {
		return runDetached(ctx, func() error { return exchange(ctx, n.client, commands) })
	}
	if r.wait > 0 {
		select {
		case n.waits <- struct{}{}:
			defer func() { <-n.waits }()
		case <-ctx.Done():
			return fmt.Errorf("half of the client's connections wait for replicas: %w", ctx.Err())
		}
	}
	return exchange(ctx, n.client, commands)
}

// inTime runs f, which may not obey ctx, and leaves it behind when that ends.
func runDetached(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("no reply yet: %w", ctx.Err())
	}
}

func (n *node) sendTogether(r *request) error {
	n.mu.Lock()
	t, first := n.join(r)
	if r.last && r.deadline.After(t.deadline) {
		t.deadline = r.deadline
	}
	n.mu.Unlock()
	if !first {
		<-t.done
		return t.err
	}
	values := r.ctx
	if t.turn != nil {
		<-t.turn
		values = context.Background() // others may have joined
	}
	n.mu.Lock()
	ctx := n.limited(t)
	n.mu.Unlock()
	if n.hooks {
		ctx = valued{ctx, values}
	}
	t.err = exchange(ctx, n.client, buildCommands(t.requests...))
	n.mu.Lock()
	n.trips--
	if n.away == t {
		n.next()
	}
	n.mu.Unlock() // first, or the next trip begins when all of this one have had their turn on the CPU
	if t.done != nil {
		close(t.done)
	}
	return t.err
}

// join returns the trip on which r goes, and whether its caller is the first and makes it. n is locked, as in what follows.
func (n *node) join(r *request) (t *pipeline, first bool) {
	if n.away == nil {
		n.away = &pipeline{requests: []*request{r}}
		n.trips++
		return n.away, true
	}
	if n.gathered == nil {
		n.gathered = &pipeline{requests: []*request{r}, turn: make(chan struct{}), done: make(chan struct{})}
		n.enough.Reset(patience)
		return n.gathered, true
	}
	t = n.gathered
	t.requests = append(t.requests, r)
	if len(t.requests) >= maxBatch || len(t.requests) >= manyRequests && n.trips < n.fewTrips {
		n.next()
	}
	return t, false
}

// next has nobody wait for the trip that is away any more: those who have gathered follow.
func (n *node) next() {
	n.away, n.gathered = n.gathered, nil
	if n.away != nil {
		n.trips++
		close(n.away.turn)
	}
}

// limited returns a context for t that ends in sendLimit, about, unless t has a time of its own. The trips of some ms share one, for a
// timer each takes 5 % of a lock's time.
func (n *node) limited(t *pipeline) context.Context {
	if !t.deadline.IsZero() {
		ctx, cancel := context.WithDeadline(context.Background(), t.deadline)
		context.AfterFunc(ctx, cancel)
		return ctx
	}
	if now := time.Now(); n.limit == nil || now.After(n.newest) {
		ctx, cancel := context.WithTimeout(context.Background(), replyTimeout+sendSlack)
		context.AfterFunc(ctx, cancel) // not before: a caller would be told that somebody has cancelled
		n.limit, n.newest = ctx, now.Add(sendSlack)
	}
	return n.limit
}

// valued is a context with the values of another, such as the trace for the client's hooks.
type valued struct {
	context.Context
	values context.Context
}

func (v valued) Value(key any) any { return v.values.Value(key) }

// pack returns the pipeline for requests, and tells each which commands are its own.
func buildCommands(requests ...*request) []redis.Cmder {
	slices.SortStableFunc(requests, compareBatch)
	pipeline := make([]redis.Cmder, 0, 2*len(requests)+2)
	for rest := requests; len(rest) > 0; {
		first, n, before := rest[0], 1, len(pipeline)
		for n < len(rest) && first.batch != single && compareBatch(first, rest[n]) == 0 && first.action == rest[n].action {
			n++
		}
		pipeline = first.action.add(pipeline, rest[:n])
		for i, r := range rest[:n] {
			r.commands, r.index, r.batchSize = pipeline[before:], i, n
		}
		rest = rest[n:]
	}
	before := len(pipeline)
	for _, r := range requests {
		if r.check != nil && len(pipeline) == before {
			pipeline = append(pipeline, r.check()...)
		}
		r.checks = pipeline[before:]
	}
	return pipeline
}

// byBatch sorts those next to each other that can share their commands: with one counter they have one prefix, and on a Cluster one
// slot. Single requests stay in the order in which they came.
func compareBatch(a, b *request) int {
	if a.batch != b.batch || a.batch == single {
		return cmp.Compare(a.batch, b.batch)
	}
	return cmp.Or(cmp.Compare(a.counter, b.counter), cmp.Compare(a.ttl, b.ttl))
}

// exchange sends commands as one pipeline and reads the replies. An error means that some are missing.
func exchange(ctx context.Context, client redis.UniversalClient, commands []redis.Cmder) (err error) {
	defer func() {
		if p := recover(); p != nil { // go-redis does so at a length that no reply can have
			err = fmt.Errorf("the client broke off: %v", p)
		}
	}()
	if len(commands) == 1 {
		if err = client.Process(ctx, commands[0]); isReply(err) {
			return nil
		}
		return err
	}
	for _, command := range commands {
		command.SetErr(errNoReply)
	}
	pipe := client.Pipeline()
	_ = pipe.BatchProcess(ctx, commands...) // queues them
	if _, err = pipe.Exec(ctx); isReply(commands[len(commands)-1].Err()) {
		return nil // each command has its own error
	}
	return err
}

// errNoReply stays with a command that go-redis has read no reply to. When a connection could not be set up it says so nowhere else.
var errNoReply = errors.New("no reply")
