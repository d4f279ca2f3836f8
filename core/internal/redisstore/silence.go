package redisstore

import "time"

// A request takes up to 2 s to find out whether a silent server is down. A RedLock gives up on its
// nodes much sooner, and uses these methods to have the same evidence by then. They are for a store
// of one server.

// StartProbe checks the server on a fresh connection, in the background. It does nothing if such a
// probe is running or has just ended.
func (s *Store) StartProbe() {
	if entry := s.router.entry; entry != nil && entry.health != nil {
		entry.health.startProbe()
	}
}

// FailsProbe reports whether a probe has just failed, or has been waiting for longer than timeout,
// and nothing has received a reply since it began. It does not block.
func (s *Store) FailsProbe(timeout time.Duration) bool {
	if s.router.entry == nil || s.router.entry.health == nil {
		return false
	}

	h := s.router.entry.health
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
	return isWaiting && run.replies == replies && time.Since(run.started) >= timeout
}
