package redlock

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// votes is the nodes' replies to one Acquire, and their outcome.
type votes struct {
	*broadcast
	start        time.Time
	fences       []int64 // one for each node that granted the hold
	slowestClock int64   // a lower bound on those nodes' clocks at start, in microseconds
	refusals     []*driver.NotAcquiredError
	waits        []time.Duration // for each refusing or quarantined node, when it may grant the hold
	enrolling    bool            // some node has lost its data and is not enrolled yet

	// The outcome.
	fence         int64
	ahead         bool // the fencing token is ahead of a node's clock
	err           error
	worthRetrying bool // another vote in a moment may end differently
}

func newVotes() votes { return votes{start: time.Now(), slowestClock: math.MaxInt64} }

// collect counts replies until the outcome is certain or the time is up.
func (v *votes) collect() {
	defer v.abandonPending()

	for !v.isDecided() {
		reply := v.next()
		if reply != nil {
			v.count(reply)
			continue
		}

		for i, n := range v.nodes {
			if !v.received[i] {
				n.recordMissedVote()
			}
		}
		return
	}
}

func (v *votes) count(reply *reply) {
	if reply.err == nil {
		v.countGrant(reply.grant)
		return
	}

	var busy *driver.NotAcquiredError
	var quarantine *driver.QuarantineError
	switch {
	case errors.As(reply.err, &busy):
		v.refusals = append(v.refusals, busy)
		v.waits = append(v.waits, busy.RetryAfter)
	case errors.As(reply.err, &quarantine):
		v.waits = append(v.waits, quarantine.RetryAfter)
	case errors.Is(reply.err, ErrForgot):
		v.enrolling = true
	}
}

func (v *votes) countGrant(grant driver.Grant) {
	v.fences = append(v.fences, grant.Fence)

	// A token is the node's clock, which for a reader is rounded up by less than maxNodes.
	clock := grant.Fence - maxNodes - time.Since(v.start).Microseconds()
	if grant.Ahead {
		clock = 0 // the token says nothing about the clock
	}
	v.slowestClock = min(v.slowestClock, clock)
}

// isDecided reports whether the replies that are still expected cannot change the outcome.
func (v *votes) isDecided() bool {
	granted := len(v.fences)
	_, rivalNodes := v.strongestRival()
	if granted >= v.quorum || rivalNodes >= v.quorum {
		return true
	}

	expected := 0
	for i, n := range v.nodes {
		if !v.received[i] && !n.missedVote.Load() {
			expected++
		}
	}
	majorityReplied := granted+len(v.waits) >= v.quorum
	nobodyCanWin := max(granted, rivalNodes)+expected < v.quorum
	return majorityReplied && nobodyCanWin
}

// strongestRival returns the refusal that the most nodes agree on, and how many those are.
func (v *votes) strongestRival() (busy *driver.NotAcquiredError, nodes int) {
	for _, refusal := range v.refusals {
		agreeing := 0
		for _, other := range v.refusals {
			if sameHolder(refusal, other) {
				agreeing++
			}
		}
		if agreeing > nodes || agreeing == nodes && refusal.Note > busy.Note {
			busy, nodes = refusal, agreeing
		}
	}
	return busy, nodes
}

// sameHolder reports whether two refusals name the same holder, or completions with the same result.
func sameHolder(a, b *driver.NotAcquiredError) bool {
	if a.Completed || b.Completed {
		return a.Completed == b.Completed && bytes.Equal(a.Result, b.Result)
	}
	return signature(a.Note) == signature(b.Note)
}

// failure returns the error of a vote that h has not won, and sets worthRetrying.
func (v *votes) failure(h driver.Hold) error {
	missing := v.quorum - len(v.fences)
	if len(v.waits) < missing {
		v.worthRetrying = v.enrolling
		return v.noMajorityError()
	}

	slices.Sort(v.waits)
	untilMajority := v.waits[missing-1]
	rival, rivalNodes := v.strongestRival()
	if rival == nil {
		return &driver.QuarantineError{RetryAfter: untilMajority}
	}

	busy := *rival
	busy.Key, busy.Note, busy.RetryAfter = h.Key.Name, withoutSignature(rival.Note), untilMajority
	if rivalNodes < v.quorum && !rival.Completed {
		// The vote is split, so the key may be free soon. Only the contender with the most nodes
		// votes again, with the signature as the tie-breaker. The others roll back.
		busy.RetryAfter = min(untilMajority, v.nodeTimeout/10)
		isStrongest := cmp.Or(cmp.Compare(len(v.fences), rivalNodes), cmp.Compare(h.Note, rival.Note)) > 0

		// A hold that this process has ended is no contender. Its release is still on its way.
		v.worthRetrying = isStrongest || v.ended.contains(rival.Note)
	}
	return &busy
}
