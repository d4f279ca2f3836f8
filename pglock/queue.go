package pglock

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// This file decides which calls are sent next, and how long a call waits.

const (
	maxLaneStatements = 4         // statements of one lane that run at once
	maxBatchCalls     = 32        // calls that share a statement
	maxBatchResults   = 256 << 10 // the size of their results; a larger result is sent alone

	// A call that has waited behind other statements for queueTimeout is not sent, so an overload
	// does not cancel statements, which would cost a connection each.
	queueTimeout = driver.TripLimit / 2

	// replyTimeout limits a statement from its own start, and the ping of an idle connection.
	replyTimeout = driver.TripLimit - 200*time.Millisecond

	// callTimeout limits a method of the backend, with all its statements.
	callTimeout = driver.TripLimit - 100*time.Millisecond

	// An attempt to connect may outlast many calls. For outageMemory they get the outage that the
	// attempt before it found, or a fallback would take their errors for a recovery.
	outageMemory = 2 * maxConnectTimeout
)

// lane is the priority of a call. A worker serves the first lane that it may.
type lane uint8

const (
	renewLane   lane = iota // apart from releases, so that renewals do not wait behind large results
	releaseLane             // releases and completions
	acquireLane             // everything else
	laneCount
)

// call is one row of a statement. Its inputs do not change once it is in the queue.
type call struct {
	ctx       context.Context // has the caller's values, such as its trace, and is never canceled
	lane      lane
	kind      *kind
	arguments arguments
	result    []byte

	isLateWithoutToken bool // as in its session; see holdsUpGrants

	place *list.Element // in its lane, or nil once it has left; guarded by queue.mu

	done  chan struct{} // closed when reply and err are set
	reply reply
	err   error
}

// holdsUpGrants reports whether no lock is granted while c waits. Every grant needs a release, so an
// overload would otherwise cost the responses of finished work instead of new requests.
//
// A late release is exempt if its hold has no fencing token, as when a fallback granted it, because
// the write-back after an outage can keep the lane full for minutes. One with a token is not exempt.
// It may repeat a completion that an overload has delayed, and further grants would add to that
// backlog until its keys expire.
func (c *call) holdsUpGrants() bool { return c.lane == releaseLane && !c.isLateWithoutToken }

// queue holds the calls that wait for a connection of one pool.
//
// Invariant, whenever mu is free: if a lane is ready, a worker will look at it, because one is
// connecting or has a connection.
type queue struct {
	pool *pool

	mu         sync.Mutex
	waiting    [laneCount]list.List // of *call, oldest first
	holdingUp  int                  // the waiting calls that hold up grants
	running    [laneCount]int       // statements that have neither ended nor timed out
	workers    int
	connecting int       // the workers that have no connection yet
	refusedAt  time.Time // when a worker last got no connection, and left the calls to the others

	outage   error // of the latest attempt to connect, or nil if that showed none
	outageAt time.Time
}

// do adds c to its lane and returns its reply, or an error by the deadline.
func (q *queue) do(c *call, deadline time.Time) (reply, error) {
	c.done = make(chan struct{})
	q.mu.Lock()
	q.addLocked(c)
	q.startWorkerLocked()
	q.mu.Unlock()

	timer := time.NewTimer(min(queueTimeout, time.Until(deadline)))
	defer timer.Stop()
	for isFinal := false; ; isFinal = true {
		select {
		case <-c.done:
			return c.reply, c.err
		case <-timer.C:
		}

		err := q.giveUp(c, isFinal)
		select {
		case <-c.done: // it was finished meanwhile, perhaps by a failed dial and without being sent
			return c.reply, c.err
		default:
		}
		if err != nil {
			return reply{}, err
		}
		timer.Reset(time.Until(deadline))
	}
}

// giveUp is called for a call without a reply: after queueTimeout, and finally at its deadline. It
// returns the call's error, or nil if the call should wait on.
func (q *queue) giveUp(c *call, isFinal bool) error {
	q.mu.Lock()
	defer q.mu.Unlock()

	var err error
	switch isSent := c.place == nil; {
	case isSent && isFinal:
		return errNoReply
	case isSent:
		return nil
	case q.isInUseLocked():
		err = errBusy
	case isFinal && q.outage != nil && time.Since(q.outageAt) < outageMemory:
		err = q.outage
	case isFinal:
		err = errNoConnection
	default:
		return nil // an attempt to connect may yet succeed, or show that the server is down
	}

	q.removeLocked(c)
	q.startWorkerLocked() // it may have been the release that held up the grants
	return err
}

func (q *queue) addLocked(c *call) {
	c.place = q.waiting[c.lane].PushBack(c)
	if c.holdsUpGrants() {
		q.holdingUp++
	}
}

func (q *queue) removeLocked(c *call) {
	q.waiting[c.lane].Remove(c.place)
	c.place = nil
	if c.holdsUpGrants() {
		q.holdingUp--
	}
}

// isInUseLocked reports whether any statement is running.
func (q *queue) isInUseLocked() bool { return q.running != [laneCount]int{} }

// nextLocked returns the oldest call of the first lane that is ready for a statement, or nil.
func (q *queue) nextLocked() *call {
	for l := range laneCount {
		oldest := q.waiting[l].Front()
		switch {
		case oldest == nil:
		case q.running[l] < maxLaneStatements:
			return oldest.Value.(*call)
		case l == releaseLane && q.holdingUp > 0:
			return nil // the release may be anywhere in the lane, also behind exempt ones
		}
	}
	return nil
}

// takeBatchLocked removes the calls for the next statement, which then counts as running. It returns
// nil if no lane is ready.
func (q *queue) takeBatchLocked() batch {
	first := q.nextLocked()
	if first == nil {
		return nil
	}
	q.running[first.lane]++

	// One call is left for each worker that is about to take one, so a quiet service shares nothing.
	reserved := min(q.connecting, maxLaneStatements-q.running[first.lane])
	maxCalls := min(maxBatchCalls, q.waiting[first.lane].Len()-reserved)

	b, size := batch{first}, len(first.result)
	for place := first.place.Next(); place != nil && len(b) < maxCalls; place = place.Next() {
		c := place.Value.(*call)
		hasSameKey := func(other *call) bool { return other.arguments.Key == c.arguments.Key }
		if c.kind == first.kind && size+len(c.result) <= maxBatchResults && !slices.ContainsFunc(b, hasSameKey) {
			b, size = append(b, c), size+len(c.result)
		}
	}

	for _, c := range b {
		q.removeLocked(c)
	}
	return b
}

// finishBatchLocked ends a running statement, and gives each of its calls a reply, or else err.
func (q *queue) finishBatchLocked(b batch, replies []reply, err error) {
	q.running[b[0].lane]--
	for n, c := range b {
		if c.err = err; err == nil {
			c.reply = replies[n]
		}
		close(c.done)
	}
}

// failWaitingLocked gives err to all calls that have not been sent.
func (q *queue) failWaitingLocked(err error) {
	for l := range laneCount {
		for q.waiting[l].Len() > 0 {
			c := q.waiting[l].Front().Value.(*call)
			q.removeLocked(c)
			c.err = err
			close(c.done)
		}
	}
}
