package redisconn

import (
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

// maxRetries is how often a request is sent again after a failure, not counting stale connections.
// It is the default of go-redis.
const maxRetries = 3

// Send sends r, which must be prepared, until it gets replies or another attempt is pointless. If it
// returns nil, each command has a reply, which may be an error. Otherwise they must not be read.
func (rt *Router) Send(r *Request) error {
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
		case !r.hasTimeToRetry():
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

// Execute is like [Router.Send] for a request of one command, and returns that command's error too.
func (rt *Router) Execute(r *Request) error {
	err := rt.Send(r)
	if err == nil {
		err = r.Command.Err()
	}
	if !isNonLocalKey(err) {
		return err
	}

	r.replyLost = true // the script may have written before it failed
	if rt.cluster != nil {
		rt.cluster.reload() // on Valkey, a former master fails in the same way
	}
	return errSlotMigrating
}

// NoteWrite records that the server has accepted a write. It was no replica then, so a later READONLY
// is an outage and not a wrong address.
func (rt *Router) NoteWrite() {
	if !rt.hasWritten.Load() {
		rt.hasWritten.Store(true)
	}
	if rt.timesProbe {
		rt.entry.health.timeProbeOnce()
	}
}

func (r *Request) hasTimeToRetry() bool { return time.Until(r.deadline) >= 2*deadlineSlack }

// investigate starts, in the background, what may explain a missing reply.
func (rt *Router) investigate(r *Request, err error) {
	if rt.cluster != nil {
		rt.cluster.reload()
	}
	if isTimeout(err) && r.server != nil && r.server.health != nil {
		r.server.health.startProbe()
	}
}

// isStaleConn reports whether a send may have failed only because its connection was old: the
// server has closed it, or has become a replica while its name now points to the new master.
func (rt *Router) isStaleConn(r *Request, err error) bool {
	if err != nil {
		// An oversized request breaks each connection that it is sent on.
		return isBrokenConn(err) && !isDialError(err) && !r.isOversized()
	}
	return rt.cluster == nil && hasErrorPrefix(r.Command.Err(), replyReadOnly)
}

// isTransient reports whether a send that got no reply is worth repeating. go-redis has already
// repeated a failed dial.
func isTransient(err error) bool {
	return errors.Is(err, redis.ErrPoolTimeout) || (isTimeout(err) && !isDialError(err))
}

func idleConnsOf(n *node) int {
	if n == nil || n.pool == nil {
		return 0
	}
	return idleConns(n.pool)
}
