package redlock

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// broadcast is one request for one owner, sent to all nodes at once. The nodes that reply in time
// decide it, and followUp deals with the others.
type broadcast struct {
	*RedLock
	owner    string
	timer    *time.Timer // fires halfway to the deadline, and then at it
	deadline time.Time
	replies  []reply       // by node; readable only once received
	arrived  chan int      // the indexes of the nodes that have replied
	finished atomic.Uint32 // the same as a bit set

	// Used only by the goroutine that started the broadcast.
	received      [maxNodes]bool
	pending       int  // nodes whose reply has not been received
	othersWait    bool // some node has waiters for the key
	resultDropped bool // some node stored a completion without its result
}

// reply is one node's result of a broadcast.
type reply struct {
	grant      driver.Grant
	othersWait bool
	*details   // a pointer, because only probes and Inspect need it and it is large
	err        error
	then       func() // if not nil, runs at the node before the owner's later calls
}

// details is what a node reports about a key and about itself.
type details struct {
	info   driver.Info
	memory Memory
}

// broadcast runs call at every node, after the owner's earlier calls. Replies are awaited for timeout.
func (r *RedLock) broadcast(owner string, timeout time.Duration, call func(n *nodeState) reply) *broadcast {
	b := &broadcast{
		RedLock:  r,
		owner:    owner,
		timer:    time.NewTimer(timeout / 2),
		deadline: time.Now().Add(timeout),
		replies:  make([]reply, len(r.nodes)),
		arrived:  make(chan int, len(r.nodes)),
		pending:  len(r.nodes),
	}

	// The mutex gives concurrent broadcasts the same order at all nodes.
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, n := range r.nodes {
		if n.isSaturated() || !n.enqueue(owner, func() { b.callNode(i, call) }) {
			b.replies[i].err = errOverloaded
			b.arrived <- i
		}
	}
	return b
}

func (b *broadcast) callNode(i int, call func(n *nodeState) reply) {
	n := b.nodes[i]
	reply := call(n)
	b.finished.Or(1 << i)
	n.observe(reply.err)

	b.replies[i] = reply
	b.arrived <- i
	if reply.then != nil {
		reply.then()
	}
}

// abandonPending records that the broadcast no longer waits for the nodes that have not replied.
func (b *broadcast) abandonPending() {
	finished := b.finished.Load()
	for i, n := range b.nodes {
		if finished&(1<<i) == 0 {
			n.abandon()
		}
	}
}

// next waits for another reply. It returns nil if all nodes have replied or the time is up, and
// must not be called again after that.
func (b *broadcast) next() *reply {
	if b.pending == 0 {
		return nil
	}

	select {
	case i := <-b.arrived:
		b.received[i] = true
		b.pending--
		return &b.replies[i]
	case <-b.timer.C:
	}

	left := time.Until(b.deadline)
	if left <= 0 {
		return nil
	}

	// A client may go on dialing a dead node past the deadline. A probe shows by then that it is down.
	for i, n := range b.nodes {
		if !b.received[i] {
			n.checkConnection()
		}
	}
	b.timer.Reset(left)
	return b.next()
}

// waitAll waits until all nodes have replied or the time is up, and returns a reply for each.
func (b *broadcast) waitAll() []reply {
	for b.next() != nil {
	}
	return b.snapshot()
}

// snapshot returns the replies received so far, with errNoReply for the other nodes.
func (b *broadcast) snapshot() []reply {
	replies := slices.Repeat([]reply{{err: errNoReply}}, len(b.nodes))
	for i := range replies {
		if b.received[i] {
			replies[i] = b.replies[i]
		}
		replies[i].details = cmp.Or(replies[i].details, &details{})
	}
	return replies
}

// followUp runs action at each node whose reply matches, including replies that are yet to come.
func (b *broadcast) followUp(matches func(err error) bool, action func(n *nodeState, err error)) {
	for i, n := range b.nodes {
		if b.received[i] && !matches(b.replies[i].err) {
			continue
		}

		// This runs after the node's call, so its reply is there by then.
		n.enqueue(b.owner, func() {
			if err := b.replies[i].err; matches(err) {
				action(n, err)
			}
		})
	}
}

// awaitMajority counts the nodes that had the hold and those that had lost it, until the outcome
// is certain. It returns an error unless a majority had the hold.
func (b *broadcast) awaitMajority() (held, lost int, err error) {
	defer b.abandonPending()

	lossErr := driver.ErrGone
	for {
		reply := b.next()
		if reply == nil {
			return held, lost, b.noMajorityError()
		}

		b.othersWait = b.othersWait || reply.othersWait
		switch {
		case reply.err == nil:
			held++
		case errors.Is(reply.err, driver.ErrResultDropped):
			held++
			b.resultDropped = true
		case errors.Is(reply.err, driver.ErrTaken):
			lost++
			lossErr = driver.ErrTaken
		case errors.Is(reply.err, driver.ErrLost):
			lost++
		}

		switch {
		case held >= b.quorum:
			return held, lost, nil
		case b.preventsMajority(lost):
			return held, lost, lossErr
		}
	}
}

// preventsMajority reports whether no majority is possible without that many nodes.
func (r *RedLock) preventsMajority(nodes int) bool { return nodes > len(r.nodes)-r.quorum }
