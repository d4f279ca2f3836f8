package redisconn

import (
	"errors"
	"time"
)

// redirectBackoff is the pause before a request returns to a slot that is migrating.
const redirectBackoff = 20 * time.Millisecond

// Reroute reports whether r should be sent again because its key may be on another node of the
// Cluster.
func (rt *Router) Reroute(r *Request, err error) bool {
	if rt.cluster == nil || !r.hasTimeToRetry() {
		return false
	}
	if IsRedirect(err) {
		rt.followRedirect(r, err)
		return true
	}

	// After a failover the old master does not redirect: it is gone, or is a replica.
	mayBeReplaced := gotNoConnection(err) || errors.Is(err, errMasterFailed) || hasErrorPrefix(err, replyClusterDown, replyReadOnly)
	if !mayBeReplaced || r.server == nil {
		return false
	}
	r.redirected = false
	rt.cluster.awaitReload(r.deadline)
	master, masterErr := rt.cluster.master(r.Key, r.Slot)
	return (masterErr == nil && master != r.server) || rt.divertToWrapper(r, err)
}

// ReturnToMaster reports whether r can be sent to the master of its slot in a Cluster once more. If
// so, its next send goes there and follows no redirection.
func (rt *Router) ReturnToMaster(r *Request) bool {
	if rt.cluster == nil || !r.hasTimeToRetry() {
		return false
	}
	r.redirected = false
	return true
}

// divertToWrapper reports whether r should be sent through the user's wrapper, because the Cluster
// client in it is closed. The wrapper may keep its new client where it cannot be found.
func (rt *Router) divertToWrapper(r *Request, err error) bool {
	// The wrapper would send WAIT to any node.
	r.viaWrapper = rt.cluster.mayBeRetired(err) && r.FollowUp == nil
	return r.viaWrapper
}

// followRedirect prepares r for another send after MOVED, ASK or TRYAGAIN.
func (rt *Router) followRedirect(r *Request, err error) {
	moved := hasErrorPrefix(err, replyMoved)
	if moved {
		r.wasMoved = true
		rt.cluster.reload()
	}

	// The client would send WAIT to any node.
	clientCanFollow := r.FollowUp == nil
	namesNode := moved || hasErrorPrefix(err, replyAsk)
	if clientCanFollow && namesNode && !r.redirected {
		r.redirected = true
		return
	}

	// The client has followed in vain or cannot follow, so start again at the master.
	r.redirected = false
	if moved {
		rt.cluster.awaitReload(r.deadline)
	}
	time.Sleep(redirectBackoff)
}
