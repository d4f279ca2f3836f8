package redisstore

import (
	"sync"
	"sync/atomic"
	"time"
)

// probeInterval is the shortest time between two probes of one server, unless it replies between.
const probeInterval = 100 * time.Millisecond

// health decides whether a server is down.
//
// A request without a reply does not show that. The pool may be exhausted, its connections may be
// stale, or a credentials provider, a Limiter or a sentinel may be in the way, while other
// processes use the server as usual. So the server counts as down only if a probe on a fresh
// connection fails as well, and nothing else has received a reply since the probe began.
type health struct {
	probe func() probeResult
	// master is set for a Sentinel client.
	master *sentinelMaster

	replies atomic.Uint64 // how many pipelines have had replies
	latency atomic.Int64  // of the latest reply, as a time.Duration

	mu      sync.Mutex
	running chan struct{} // closed when the running probe ends; nil if none is running
	last    finishedProbe
}

type finishedProbe struct {
	probeResult
	ended   time.Time
	replies uint64 // the value of health.replies when it began
}

// noteUse is called before each pipeline.
func (h *health) noteUse(now time.Time) {
	if h.master != nil {
		h.master.refresh(now)
	}
}

// startProbe starts a probe, unless one is running or has just ended.
func (h *health) startProbe() { h.probeDone() }

// probeDone is like startProbe, and returns a channel that is closed when the probe ends. It
// returns nil if the last result is still current.
func (h *health) probeDone() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()

	replies := h.replies.Load()
	isCurrent := time.Since(h.last.ended) < probeInterval && h.last.replies == replies
	if h.running != nil || isCurrent {
		return h.running
	}

	done := make(chan struct{})
	h.running = done
	go func() {
		defer close(done)
		result := h.probe()
		if result.latency > 0 {
			h.latency.Store(int64(result.latency))
		}

		h.mu.Lock()
		defer h.mu.Unlock()
		h.running, h.last = nil, finishedProbe{result, time.Now(), replies}
	}()
	return done
}

// diagnose returns the state of the server, for a request that began at since and got no reply. It
// waits for a probe until the deadline at most.
func (h *health) diagnose(since, deadline time.Time) probeResult {
	if done := h.probeDone(); done != nil {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		select {
		case <-done:
		case <-timer.C:
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.last.ended.Before(since.Add(-probeInterval)):
		return probeResult{state: stateUnknown}
	case h.last.state == stateDown && h.last.replies != h.replies.Load():
		return probeResult{state: stateUp}
	}
	return h.last.probeResult
}
