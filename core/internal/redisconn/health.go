package redisconn

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// probeInterval is how long the result of a probe is reused.
	probeInterval = 100 * time.Millisecond
	// maxOutageAge is how long a failed probe counts while the next one has no result. It is longer
	// than the usual pause between the calls of an open breaker, which is 2 s or a minute.
	maxOutageAge = 2 * time.Minute
)

// health decides whether a server is down.
//
// A request without a reply does not show that. The pool may be exhausted, its connections may be
// stale, or a credentials provider, a Limiter or a sentinel may be in the way, while other
// processes use the server as usual. So the server counts as down only if a probe on a fresh
// connection fails as well, and nothing else has received a reply since the probe began.
type health struct {
	probe func() probeResult
	// dial is set for a client of one server.
	dial dialFunc
	// master is set for a Sentinel client.
	master *sentinelMaster

	replies atomic.Uint64 // how many pipelines have had replies
	latency atomic.Int64  // of the latest reply, as a time.Duration

	// probeTime is how long the latest successful probe took, as a time.Duration; 0 before the first.
	probeTime     atomic.Int64
	isTimingProbe atomic.Bool // see timeProbeOnce

	mu       sync.Mutex
	latest   *probeRun // the one started last; nil before the first
	finished *probeRun // the most recently started one that has ended
}

// probeRun is one probe. Its result and ended are guarded by health.mu.
type probeRun struct {
	started time.Time
	replies uint64 // the value of health.replies when it started
	done    chan struct{}

	result probeResult
	ended  time.Time // zero while it runs
}

// noteUse is called before each pipeline.
func (h *health) noteUse(now time.Time) {
	if h.master != nil {
		h.master.refresh(now)
	}
}

// awaitSentinelDials waits for the latest refresh and probe of a Sentinel client, until the deadline
// at most. The user closes the client next. In go-redis 9.22 and older, a dial that overlaps the
// client's Close subscribes to a sentinel again, and nothing ends that subscription.
func (h *health) awaitSentinelDials(deadline time.Time) {
	if h == nil || h.master == nil {
		return
	}

	var dials []chan struct{}
	if done := h.master.refreshed.Load(); done != nil {
		dials = append(dials, *done)
	}
	h.mu.Lock()
	if h.latest != nil {
		dials = append(dials, h.latest.done)
	}
	h.mu.Unlock()

	timeout := time.After(time.Until(deadline))
	for _, done := range dials {
		select {
		case <-done:
		case <-timeout:
			return
		}
	}
}

// startProbe starts a probe, unless the latest one is still current.
func (h *health) startProbe() { h.currentProbe() }

// currentProbe is like startProbe, and returns the current probe.
func (h *health) currentProbe() *probeRun {
	h.mu.Lock()
	defer h.mu.Unlock()

	replies := h.replies.Load()
	if run := h.latest; run != nil && run.isCurrentLocked(replies) {
		return run
	}

	run := &probeRun{started: time.Now(), replies: replies, done: make(chan struct{})}
	h.latest = run
	go func() {
		defer close(run.done)
		var result probeResult
		tryClient(func() { result = h.probe() })
		if result.latency > 0 {
			h.latency.Store(int64(result.latency))
			h.probeTime.Store(int64(time.Since(run.started)))
		}

		h.mu.Lock()
		defer h.mu.Unlock()
		run.result, run.ended = result, time.Now()
		if h.finished == nil || !run.started.Before(h.finished.started) {
			h.finished = run
		}
	}()
	return run
}

func (run *probeRun) isCurrentLocked(replies uint64) bool {
	isRunning := run.ended.IsZero()
	if run.replies != replies {
		// It can no longer show an outage, so it only limits the rate of probes.
		return isRunning && time.Since(run.started) < probeInterval
	}
	return isRunning || time.Since(run.ended) < probeInterval
}

// showsOngoingOutageLocked reports whether run has failed recently, and nothing has received a reply
// since it began.
func (run *probeRun) showsOngoingOutageLocked(replies uint64) bool {
	return run.result.state == stateDown && run.replies == replies && time.Since(run.ended) < maxOutageAge
}

// diagnose returns the state of the server, for a request that began at since and got no reply. It
// waits for a probe until the deadline at most.
func (h *health) diagnose(since, deadline time.Time) probeResult {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-h.currentProbe().done:
	case <-timer.C:
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	switch run := h.finished; {
	case run == nil:
		return probeResult{state: stateUnknown}
	case run.showsOngoingOutageLocked(h.replies.Load()):
		// In a process that is short of CPU, probes outlast requests. Most requests of an outage would
		// otherwise show none, and a fallback would close its breaker.
		return run.result
	case run.ended.Before(since.Add(-probeInterval)):
		return probeResult{state: stateUnknown}
	case run.result.state == stateDown && run.replies != h.replies.Load():
		return probeResult{state: stateUp}
	default:
		return run.result
	}
}
