package redisstore

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// Prefixes of Redis error replies.
const (
	replyAsk            = "ASK"
	replyClusterDown    = "CLUSTERDOWN"
	replyCrossSlot      = "CROSSSLOT"
	replyMaxClients     = "max number of clients"
	replyMoved          = "MOVED"
	replyNoPerm         = "NOPERM"
	replyNoScript       = "NOSCRIPT"
	replyProtocolError  = "Protocol error"
	replyReadOnly       = "READONLY"
	replyTryAgain       = "TRYAGAIN"
	replyUnknownCommand = "unknown command"
	replyWrongType      = "WRONGTYPE"
)

var (
	// outageReplies come from a server that grants locks to nobody.
	outageReplies = []string{"LOADING", "NOREPLICAS", "MISCONF", "OOM", "MASTERDOWN", "BUSY", replyClusterDown}
	// refusalReplies mean that nothing was written. A script gets them at its first write or never.
	refusalReplies = append([]string{replyReadOnly, replyTryAgain, replyMaxClients}, outageReplies...)
	deniedReplies  = []string{
		replyNoPerm, "WRONGPASS", "NOAUTH", "unauthenticated", "ACL failure in script", "The user executing the script can't",
	}
)

var (
	errSlotMigrating = serverError(replyTryAgain + " the lock's slot is migrating to another node")
	errFewReplicas   = errors.New("not replicated")
	// errMasterFailed is returned if the Cluster itself reports the key's master as failed.
	errMasterFailed = errors.New("the key's master has failed")
)

const (
	hintReplica    = "the client is connected to a replica: check its address, and do not set ReadOnly or ReplicaOnly with Sentinel"
	hintConnFailed = "a new connection failed: " // followed by the error
)

// serverError is an error reply that this package has reworded.
type serverError string

func (e serverError) Error() string { return string(e) }

// RedisError implements [redis.Error].
func (serverError) RedisError() {}

// classifyError wraps the error with which r has failed in the error of package driver that says
// what it means for the lock.
func (rt *router) classifyError(r *request, err error) error {
	if text, _, found := strings.Cut(err.Error(), ", with args beginning with"); found {
		err = serverError(text) // the arguments contain the key and the owner token
	}
	err = explainSentinelError(err)

	switch {
	case errors.Is(err, driver.ErrInvalidOption):
		return err
	case errors.Is(err, redis.ErrClosed):
		return fmt.Errorf("%w: the Redis client is closed: %w", driver.ErrClosed, err)
	case hasErrorPrefix(err, deniedReplies...):
		return fmt.Errorf("%w: %w", driver.ErrDenied, err)
	case hasErrorPrefix(err, replyWrongType):
		return fmt.Errorf("%w: %w", driver.ErrConflict, err)
	case hasErrorPrefix(err, replyMoved, replyAsk) && rt.cluster == nil && rt.entry.pool != nil:
		return unsafeClient("the server is part of a Cluster: use redis.NewClusterClient: %w", err)
	case isCrossSlot(err) && rt.rewritesKeys():
		return unsafeClient("a hook of the Redis client moves the keys of a lock into different slots: "+
			"use a client without that hook, and WithPrefix: %w", err)
	case hasErrorPrefix(err, replyMoved, replyAsk):
		err = fmt.Errorf("%w: %w", errSlotMigrating, err)
	}

	sentinel := driver.ErrUnavailable
	hadNoEffect := r.unwritten || hasErrorPrefix(err, refusalReplies...)
	if hadNoEffect && !r.replyLost && !r.keySet {
		sentinel = driver.ErrUnsent
	}

	outage, hint := rt.diagnose(r, err)
	if repeatsErr := hint == hintConnFailed+err.Error(); hint != "" && !repeatsErr {
		err = fmt.Errorf("%w (%s)", err, hint)
	}
	if err = fmt.Errorf("%w: %w", sentinel, err); outage {
		return err
	}
	return driver.Inconclusive(err)
}

// diagnose reports whether err is evidence that the key's server is down. The list of outages is
// short on purpose: a fallback that engages beside a healthy server allows two holders.
func (rt *router) diagnose(r *request, err error) (outage bool, hint string) {
	switch {
	case errors.Is(err, errMasterFailed):
		return true, ""
	case errors.Is(err, errFewReplicas):
		return false, ""
	case r.server == nil: // a hook hides which node of the Cluster has the key
		return false, ""
	case r.wasMoved && !isReply(err): // a fallback would count it against the healthy node that replied MOVED
		return false, ""
	case rt.metReplica.Load() && !rt.hasWritten.Load():
		// The client may have ReplicaOnly, which go-redis does not reveal. Any evidence would then be
		// about a replica, and not about the master.
		return false, hintReplica
	case isReply(err):
		return rt.diagnoseReply(err)
	case r.server.health == nil: // a client of an unknown type, which cannot be probed
		return isDialError(err), ""
	}

	result := r.server.health.diagnose(r.deadline.Add(-driver.TripLimit), r.deadline)
	if result.state == stateUp && result.hint == "" {
		result.hint = "the server is up: check the client's pool, credentials and network path"
		if r.server.health.master != nil {
			// A wrapped client retries READONLY by itself, which can take all the time.
			result.hint += ", and that neither ReadOnly nor ReplicaOnly is set"
		}
	}
	return result.state == stateDown, result.hint
}

func (rt *router) diagnoseReply(err error) (outage bool, hint string) {
	switch {
	case hasErrorPrefix(err, replyReadOnly):
		// With Sentinel or a Cluster there is a master elsewhere. A server that never took a write may
		// have been a replica all along.
		usesSentinel := rt.entry.health != nil && rt.entry.health.master != nil
		if usesSentinel {
			rt.metReplica.Store(true)
		}
		if rt.cluster == nil && !usesSentinel && rt.hasWritten.Load() {
			return true, ""
		}
		return false, hintReplica
	case hasErrorPrefix(err, replyUnknownCommand):
		return false, "check that the address is not that of a sentinel, and that the command is not renamed"
	}
	return hasErrorPrefix(err, outageReplies...), ""
}

// hasErrorPrefix reports whether err is an error reply that starts with one of prefixes, or the
// error of a script in which a command got such a reply.
func hasErrorPrefix(err error, prefixes ...string) bool {
	if err == nil || err == redis.Nil {
		return false // avoids the allocation of errors.As
	}
	var reply redis.Error
	if !errors.As(err, &reply) {
		return false
	}

	text := strings.TrimPrefix(reply.Error(), "ERR ")
	for _, prefix := range prefixes {
		if strings.HasPrefix(text, prefix) || strings.Contains(text, ": "+prefix) || strings.Contains(text, ": -"+prefix) {
			return true
		}
	}
	return false
}

// isReply reports whether the server has replied, even if with an error.
func isReply(err error) bool {
	if err == nil || err == redis.Nil {
		return true // avoids the allocation of errors.As
	}
	var reply redis.Error
	return errors.As(err, &reply)
}

// isRedirect reports whether the key's slot is migrating or has moved to another node.
func isRedirect(err error) bool { return hasErrorPrefix(err, replyTryAgain, replyAsk, replyMoved) }

// isCrossSlot reports whether the server requires all keys of a command to be in one slot. Proxies
// have their own wording for that. NOPERM is excluded because it may quote a key.
func isCrossSlot(err error) bool {
	if err == nil || hasErrorPrefix(err, replyNoPerm) {
		return false
	}
	return hasErrorPrefix(err, replyCrossSlot) || strings.Contains(err.Error(), "same slot")
}

// isNonLocalKey reports whether a script failed halfway, because it touched a key that does not
// exist while the slot is migrating.
func isNonLocalKey(err error) bool {
	return err != nil && strings.Contains(err.Error(), "to access a non local key")
}

// gotNoConnection reports whether go-redis failed before it had a connection.
func gotNoConnection(err error) bool {
	poolIsBusy := errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, redis.ErrPoolExhausted)
	return poolIsBusy || isDialError(err) || errors.Is(err, redis.ErrClosed)
}

func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// isBrokenConn reports whether an open connection was closed or reset.
func isBrokenConn(err error) bool {
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed} {
		if errors.Is(err, closed) {
			return true
		}
	}
	var op *net.OpError
	return errors.As(err, &op) && (op.Op == "read" || op.Op == "write") && !op.Timeout()
}
