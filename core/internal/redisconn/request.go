package redisconn

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// replyTimeout is how long a reply is awaited after the write, before the commands are sent
	// again on another connection. It is longer for a server that is known to be slow.
	replyTimeout = 500 * time.Millisecond
	// abandonDelay is how long go-redis gets to return by itself after a deadline.
	abandonDelay = 10 * time.Millisecond

	// maxSharedSize is the size of the largest payload that shares a pipeline. A larger one would
	// delay the other requests.
	maxSharedSize = 64 << 10
	// minSizeLimit is a little below 1 MB, the lowest limit that a server can set with
	// proto-max-bulk-len or client-query-buffer-limit.
	minSizeLimit = 1_000_000
)

// Request is one call of Redis about one key. It may be sent several times until its deadline, so
// its commands must be safe to repeat. While it is part of a pipeline, only the goroutine that
// sends the pipeline touches it.
type Request struct {
	// Set by the caller.
	Context context.Context // used only for its values
	Key     string          // selects the server
	Slot    Slot            // of Key
	Builder Builder
	// Value is an argument of the request's command: see [Request.Secret].
	Value []byte
	// Size is the length of the payload, if that may be large.
	Size int
	// FollowUp returns commands to run last, on the same connection. All requests of a pipeline share
	// one set of them. It may be nil.
	FollowUp func() []redis.Cmder
	// HadEffect is set once a reply has shown a write. A later failure is then not [driver.ErrUnsent].
	HadEffect bool

	// Command is set by the Builder for each send. It is the one whose error is that of the request.
	Command redis.Cmder

	deadline    time.Time
	raw         *rawCommand   // sent in place of the Builder's commands; may be nil
	replicas    int           // how many must acknowledge the request
	replicaWait time.Duration // how long the WAIT among the follow-up commands may block

	// Routing.
	server     *node // the key's server; nil if it is unknown
	redirected bool  // let the Cluster client follow a redirection
	wasMoved   bool  // a node has replied MOVED
	viaWrapper bool  // let the user's wrapper find its current Cluster client

	// What the sends so far may have done.
	replyLost bool // a command got no reply, so it may have been executed or may be yet
	unwritten bool // the latest send never reached a connection

	// The latest send.
	sent      *Secret // Value as it was passed to go-redis; nil if there is none
	followUps []redis.Cmder
}

// Builder turns requests into commands. It is called for each send, because go-redis and hooks may
// still use the commands of an earlier one.
type Builder interface {
	// BuildCommands returns the commands of a pipeline. It is called for the first of its requests, and
	// may reorder them and let them share commands. It must set the Command of each, and pass its
	// Secret to that command.
	BuildCommands(requests []*Request) []redis.Cmder
	// UnusedKey returns a key that resembles the request's own, and that is never stored.
	UnusedKey() string
}

// NewRequest returns a request that ends within [driver.TripLimit].
func NewRequest(ctx context.Context, key string, slot Slot) Request {
	return Request{Context: ctx, Key: key, Slot: slot, deadline: time.Now().Add(driver.TripLimit - 2*abandonDelay)}
}

// Deadline returns when the request is given up.
func (r *Request) Deadline() time.Time { return r.deadline }

// Secret returns Value as an argument for the send that is being built.
func (r *Request) Secret() *Secret { return r.sent }

// FollowUps returns the follow-up commands of the latest send, with their replies.
func (r *Request) FollowUps() []redis.Cmder { return r.followUps }

// ReplyLost reports whether a send got no reply. The server may have executed it, or may yet.
func (r *Request) ReplyLost() bool { return r.replyLost }

// MayBeTooLarge reports whether err may be the server's rejection of the request's size. Redis then
// closes the connection, with or without an error reply.
func (r *Request) MayBeTooLarge(err error) bool {
	return r.isOversized() && (hasErrorPrefix(err, replyProtocolError) || isBrokenConn(err))
}

func (r *Request) isOversized() bool { return r.Size > minSizeLimit }

// isSolo reports whether r gets a pipeline of its own, with all the remaining time for the reply.
// A raw command must not be sent again while an abandoned call still uses it.
func (r *Request) isSolo() bool { return r.raw != nil || r.Size > maxSharedSize }

// recordSend notes whether a send that ended with err may have had an effect that is not known.
// Counting writes makes that exact even if go-redis has retried by itself.
func (r *Request) recordSend(err error) {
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

// rawCommand is a command that is sent as it was given.
type rawCommand struct {
	command redis.Cmder
	args    []any // as they were before any hook changed them
}

// restore undoes what hooks did to the command in an earlier send, and returns it.
func (c *rawCommand) restore() redis.Cmder {
	copy(c.command.Args(), c.args)
	return c.command
}
