package redlock

import (
	"sync"
	"time"
)

const (
	// closeTimeout bounds the wait of Close for the nodes. The engine's Close promises to return at
	// most 3 s after its context ends, and may have used driver.TripLimit of that already.
	closeTimeout = 900 * time.Millisecond

	idlePollInterval = time.Millisecond
)

// Close implements [driver.Backend]. A call returns when a majority has replied, and the process may
// exit as soon as Close returns. So Close waits for the calls and retries that remain at the other
// nodes, for at most closeTimeout. It skips the retries of a node that is known to be down. A hung
// node, a rival that has crashed or another busy engine can use up the time, which is no error because
// a majority has decided every call.
//
// If the process keeps running, what an unavailable node has missed is still retried: a release for
// up to a minute, and a completion for as long as it is to be kept.
func (r *RedLock) Close() error {
	if r.configErr != nil {
		return nil
	}

	// These run in parallel, because a hung node also takes half a second to close.
	var wg sync.WaitGroup
	for _, n := range r.nodes {
		wg.Go(n.awaitIdle)
		wg.Go(func() { _ = n.Close() })
	}
	wg.Wait()
	return nil
}

// awaitIdle waits until the node is idle, for at most closeTimeout. It polls, because a marker in
// the queues would count as a later call of the owner, which ends its retries and repairs.
func (n *nodeState) awaitIdle() {
	deadline := time.Now().Add(closeTimeout)
	for !n.isIdle() && time.Now().Before(deadline) {
		time.Sleep(idlePollInterval)
	}
}

// isIdle reports whether the node has no call in flight, and no retry that is worth waiting for.
// A retry cannot reach a node that is down. But it stores a completion at a node that a rival holds,
// provided that the rival rolls back before the last retry within closeTimeout.
func (n *nodeState) isIdle() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.queues) == 0 && (len(n.retries) == 0 || n.isDown())
}
