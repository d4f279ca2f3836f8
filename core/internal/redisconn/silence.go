package redisconn

import "time"

// A request takes up to 2 s to find out whether a silent server is down. A RedLock gives up on its
// nodes much sooner, and uses these methods to have the same evidence by then. They are for a
// client of one server.

// StartProbe checks the server on a fresh connection, in the background. It does nothing if such a
// probe is running or has just ended.
func (rt *Router) StartProbe() {
	if entry := rt.entry; entry != nil && entry.health != nil {
		entry.health.startProbe()
	}
}

// TimeProbe makes the router measure a probe after its first write, so that [Router.FailsProbe] knows
// when one is overdue. It must be called before the first request.
func (rt *Router) TimeProbe() { rt.timesProbe = true }

// timeProbeOnce finds out in the background how long a probe of the healthy server takes. Commands
// on open connections do not show that, because a dial may include a name lookup or a tunnel.
func (h *health) timeProbeOnce() {
	if h == nil || h.dial == nil || h.isTimingProbe.Load() || h.isTimingProbe.Swap(true) {
		return
	}
	go tryClient(func() {
		if began := time.Now(); ping(h.dial).state == stateUp {
			h.probeTime.Store(int64(max(time.Since(began), 1)))
		}
	})
}

// FailsProbe reports whether a probe has just failed, or is overdue, and nothing has received a
// reply since it began. It is overdue after timeout, but not before twice the time of the last one
// that succeeded. FailsProbe does not block.
func (rt *Router) FailsProbe(timeout time.Duration) bool {
	if rt.entry == nil || rt.entry.health == nil {
		return false
	}

	h := rt.entry.health
	h.mu.Lock()
	defer h.mu.Unlock()
	replies := h.replies.Load()

	if run := h.finished; run != nil && run.replies == replies {
		if run.result.state == stateDown && time.Since(run.ended) < probeReplyTimeout {
			return true
		}
	}

	// The probe of a Sentinel client may be waiting for a sentinel, which says nothing about the master.
	run := h.latest
	isWaiting := run != nil && run.ended.IsZero() && h.master == nil
	usual := time.Duration(h.probeTime.Load())
	isOverdue := isWaiting && usual > 0 && time.Since(run.started) >= max(timeout, 2*usual)
	return isOverdue && run.replies == replies
}
