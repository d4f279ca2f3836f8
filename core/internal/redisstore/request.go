package redisstore

import (
	"cmp"
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisconn"
)

// request is the state of one call of a [Store] method. The embedded Request has what is needed to
// send it; its Value is the stored value of the hold.
type request struct {
	redisconn.Request

	action   action
	keys     lockKeys
	counter  string // the key of the fence counter
	keyScope keyScope
	fence    int64 // the highest fencing token issued under the hold
	ttl      int64 // in milliseconds; for a release, how long the completion is kept
	args     []any // further arguments of the action
	batch    batch

	// joins is set for an Acquire that joins a hold. Its script must not run while the slot is
	// migrating, so it declares a key that does not exist, which makes the server refuse it then.
	joins bool

	// The latest send.
	commands         []redis.Cmder // shared by the batch
	index, batchSize int           // the request's position in its batch
}

// keyScope says which keys a script is given.
type keyScope int8

const (
	allKeys          keyScope = iota // the lock, its companion and the counter
	allKeysOrLock                    // all of them, unless the slot is migrating
	lockInPlaceOfAll                 // the lock three times
)

func newRequest(ctx context.Context, key driver.Key) *request {
	keys := keysOf(key)
	r := &request{Request: redisconn.NewRequest(ctx, keys.lock, keys.slot), keys: keys}
	r.Builder = r
	return r
}

// requestFor returns a request about h.
func requestFor(ctx context.Context, h driver.Hold) *request {
	r := newRequest(ctx, h.Key)
	r.Value, r.fence, r.ttl = holdValue(h), h.Fence, redisconn.Millis(h.TTL)
	return r
}

// requestOf returns the request in which r is embedded.
func requestOf(r *redisconn.Request) *request { return r.Builder.(*request) }

// UnusedKey implements [redisconn.Builder].
func (r *request) UnusedKey() string { return r.keys.companion(neverStored) }

// action turns a batch of requests into commands.
type action interface {
	// appendCommands appends the commands for batch, and sets the Command of each request.
	appendCommands(commands []redis.Cmder, batch []*redisconn.Request) []redis.Cmder
}

// batch is a class of requests that share commands within a pipeline, which halves the server's
// work under load. Classes are sent in this order, so that a lock can be released and acquired
// again in one round trip.
type batch int8

const (
	releases batch = iota - 2
	renewals
	single // shares nothing; the zero value
	acquisitions
)

// BuildCommands implements [redisconn.Builder]. It divides the requests into batches.
func (*request) BuildCommands(requests []*redisconn.Request) []redis.Cmder {
	slices.SortStableFunc(requests, func(a, b *redisconn.Request) int { return compareBatch(requestOf(a), requestOf(b)) })

	commands := make([]redis.Cmder, 0, 2*len(requests)+2)
	for len(requests) > 0 {
		first, n := requestOf(requests[0]), 1
		for n < len(requests) && sharesCommands(first, requestOf(requests[n])) {
			n++
		}

		start := len(commands)
		commands = first.action.appendCommands(commands, requests[:n])
		for i, member := range requests[:n] {
			r := requestOf(member)
			r.commands, r.index, r.batchSize = commands[start:], i, n
		}
		requests = requests[n:]
	}
	return commands
}

func sharesCommands(a, b *request) bool {
	return a.batch != single && compareBatch(a, b) == 0 && a.action == b.action
}

// compareBatch orders requests so that those that can share commands are adjacent. The same counter
// implies the same prefix and, on a Cluster, the same slot. Single requests keep their order.
func compareBatch(a, b *request) int {
	if a.batch != b.batch || a.batch == single {
		return cmp.Compare(a.batch, b.batch)
	}
	return cmp.Or(cmp.Compare(a.counter, b.counter), cmp.Compare(a.ttl, b.ttl))
}
