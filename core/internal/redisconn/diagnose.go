package redisconn

import (
	"errors"
	"fmt"

	"github.com/latchkit/latchkit/core/driver"
)

// ClassifyError returns the error with which r has failed, wrapped in the error of package driver that says
// what the caller may conclude. If there was no reply, it waits for a probe, until the deadline of r
// at most.
func (rt *Router) ClassifyError(r *Request, err error) error {
	err = cleanError(err)
	traits := clientTraits{isOneServer: rt.cluster == nil && rt.entry.pool != nil, rewritesKeys: rt.hooks.rewritesKeys()}
	if permanent := permanentError(err, traits); permanent != nil {
		return permanent
	}

	// The redirections have not ended in time, which is a refusal like TRYAGAIN.
	if hasErrorPrefix(err, replyMoved, replyAsk) {
		err = fmt.Errorf("%w: %w", errSlotMigrating, err)
	}

	// The latest send says nothing about earlier ones, which may have written.
	hadNoEffect := r.unwritten || hasErrorPrefix(err, refusalReplies...)
	f := failure{err: err, unsent: hadNoEffect && !r.replyLost && !r.HadEffect}
	f.outage, f.hint = rt.diagnose(r, err)
	return f.driverError()
}

// diagnose reports whether err is evidence that the key's server is down. The list of outages is
// short on purpose: a fallback that engages beside a healthy server allows two holders.
func (rt *Router) diagnose(r *Request, err error) (outage bool, hint string) {
	switch {
	case errors.Is(err, errMasterFailed): // the Cluster has decided that
		return true, ""
	case errors.Is(err, errFewReplicas): // the master has replied
		return false, ""
	case r.server == nil: // a hook or a wrapper hides which node of the Cluster has the key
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

	// There was no reply. Only a fresh connection can show whether that is the server's fault.
	result := r.server.health.diagnose(r.deadline.Add(-driver.TripLimit), r.deadline)
	if result.state == stateUp && result.hint == "" {
		result.hint = "the server is up: check the client's pool, credentials and network path"
		if r.server.health.master != nil {
			// A wrapped client retries READONLY by itself, which can take all the time.
			result.hint += ", and do not set ReadOnly or ReplicaOnly"
		}
	}
	return result.state == stateDown, result.hint
}

func (rt *Router) diagnoseReply(err error) (outage bool, hint string) {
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
