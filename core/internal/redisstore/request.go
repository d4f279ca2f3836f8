package redisstore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// request is the state of one call of a [Store] method. It may be sent several times. While it is
// part of a pipeline, only the goroutine that sends the pipeline touches it.
type request struct {
	ctx      context.Context // used only for its values
	deadline time.Time

	action action
	keys   lockKeys
	value  []byte // the stored value of the hold
	fence  int64  // the highest fencing token issued under the hold
	ttl    int64  // in milliseconds; for a release, how long the completion is kept
	args   []any  // further arguments of the action

	batch batch
	// solo requests get a pipeline of their own, with all the remaining time for the reply.
	solo bool
	// oversized is set if the server may close the connection because of the request's size.
	oversized bool
	// replicaWait is how long a WAIT among the follow-up commands may block.
	replicaWait time.Duration
	// followUp returns commands to run after the action, on the same connection. All requests of a
	// pipeline share one set of them.
	followUp func() []redis.Cmder

	// Routing.
	counter    string // the key of the fence counter
	server     *node  // the key's server; nil if it is unknown
	redirected bool   // let the Cluster client follow a redirection
	wasMoved   bool   // a node has replied MOVED
	viaWrapper bool   // let the user's wrapper find its current Cluster client
	keyScope   keyScope

	// What the sends so far may have done.
	replyLost bool // a command got no reply, so it may have been executed or may be yet
	keySet    bool // the lock was written, although the request may still fail
	unwritten bool // the latest send never reached a connection

	// The latest send.
	sent             *secret       // the value as it was passed to go-redis; nil if there is none
	commands         []redis.Cmder // shared by the batch
	followUps        []redis.Cmder
	index, batchSize int // the request's position in its batch
}

// keyScope says which keys a script is given.
type keyScope int8

const (
	allKeys          keyScope = iota // the lock, its companion and the counter
	allKeysOrLock                    // all of them, unless the slot is migrating
	lockInPlaceOfAll                 // the lock three times
)

func newRequest(ctx context.Context, key driver.Key) *request {
	return &request{ctx: ctx, deadline: time.Now().Add(driver.TripLimit - 2*abandonDelay), keys: keysOf(key)}
}

// requestFor returns a request about h.
func requestFor(ctx context.Context, h driver.Hold) *request {
	r := newRequest(ctx, h.Key)
	r.value, r.fence, r.ttl = holdValue(h), h.Fence, millis(h.TTL)
	return r
}

// millis rounds up, because a lock must not expire in Redis before it expires in this process.
func millis(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// replyError returns the error reply to the request's own command, or nil.
func (r *request) replyError() error {
	if r.batch == acquisitions {
		return r.commands[r.index].Err()
	}
	return r.commands[0].Err()
}

// recordSend notes whether a send that ended with err may have had an effect that is not known.
// Counting writes makes that exact even if go-redis has retried by itself.
func (r *request) recordSend(err error) {
	writes := 1
	if r.sent != nil {
		writes = int(r.sent.writes.Load())
	} else if gotNoConnection(err) {
		writes = 0
	}

	replies := 0
	if isReply(err) {
		replies = 1
	}

	abandoned := errors.Is(err, errAbandoned) // it may still be written
	r.unwritten = writes == 0 && !abandoned
	r.replyLost = r.replyLost || writes > replies || abandoned
}

// secret is a command argument that contains an owner token or a stored result. Hooks that print
// arguments see "?". go-redis calls MarshalBinary each time it writes the command.
type secret struct {
	value    []byte
	pipeline *pipeline // notified of writes; may be nil
	writes   atomic.Int32
}

// MarshalBinary implements [encoding.BinaryMarshaler].
func (s *secret) MarshalBinary() ([]byte, error) {
	s.writes.Add(1)
	if s.pipeline != nil {
		s.pipeline.noteWrite()
	}
	return s.value, nil
}

func (*secret) String() string   { return "?" }
func (*secret) GoString() string { return "?" }

// action turns a batch of requests into commands.
type action interface {
	// appendCommands appends the commands for batch. Each request's value is in its sent field.
	appendCommands(commands []redis.Cmder, batch []*request) []redis.Cmder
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

// rawCommand is the action that sends one given command.
type rawCommand struct {
	command redis.Cmder
	args    []any // as they were before any hook changed them
}

func (c *rawCommand) appendCommands(commands []redis.Cmder, batch []*request) []redis.Cmder {
	batch[0].sent = nil
	copy(c.command.Args(), c.args)
	return append(commands, c.command)
}
