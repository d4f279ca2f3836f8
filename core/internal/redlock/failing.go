package redlock

import (
	"log/slog"
	"time"
)

const (
	// A node is logged once it has failed minFailedProbes in a row, over at least minFailingTime. The
	// time excludes a restart, and the count excludes two restarts that a quiet process happens to meet.
	minFailedProbes = 3
	minFailingTime  = time.Minute

	// failingLogInterval is the time between two log lines about the same failure.
	failingLogInterval = time.Hour
)

// failureStreak is the probes that a node has failed since it last replied to one.
type failureStreak struct {
	probes int
	since  time.Time // when the first of them ended
	logged time.Time
}

// logFailingNodes logs the nodes that keep failing beside a working majority, which no caller
// notices. replies are the result of a probe.
func (r *RedLock) logFailingNodes(replies []reply) {
	var failed []int
	for i, n := range r.nodes {
		// A reply that came after its probe had ended counts too, because that node is only slow.
		if n.repliedToProbe.Swap(false) {
			n.streak = failureStreak{}
		}
		if replies[i].err != nil {
			failed = append(failed, i)
		}
	}

	// Without a majority the callers get errors, and the cause may be in this process.
	if r.preventsMajority(len(failed)) {
		return
	}
	for _, i := range failed {
		r.recordFailedProbe(r.nodes[i], replies[i].err)
	}
}

// recordFailedProbe extends the streak of n, and logs it if a line is due.
func (r *RedLock) recordFailedProbe(n *nodeState, err error) {
	streak := &n.streak
	if streak.probes++; streak.probes == 1 {
		streak.since = time.Now()
	}

	failingFor := time.Since(streak.since)
	isLasting := streak.probes >= minFailedProbes && failingFor >= minFailingTime
	if !isLasting || time.Since(streak.logged) < failingLogInterval {
		return
	}
	streak.logged = time.Now()

	// The logger may block, and an Acquire may be waiting for this probe.
	go r.guard.Log(func(logger *slog.Logger) {
		logger.Warn("latchkit: a node of the RedLock keeps failing",
			"node", n.Name(), "for", failingFor.Round(time.Second), "error", err,
			"next", "locks still work, but with one node fewer to spare: check its server, address and password")
	})
}
