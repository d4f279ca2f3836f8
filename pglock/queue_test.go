package pglock

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// The tests with a server are in tests/pglock. These check the choices that timing hides there.

// push adds a call for each key, without starting a worker.
func (q *queue) push(l lane, k *kind, resultSize int, keys ...string) {
	for _, key := range keys {
		q.addLocked(&call{lane: l, kind: k, arguments: arguments{Key: key}, result: make([]byte, resultSize)})
	}
}

// pushLate adds one call of a late completion that has no fencing token, without starting a worker.
func (q *queue) pushLate(k *kind, key string) {
	q.addLocked(&call{lane: releaseLane, isLateWithoutToken: true, kind: k, arguments: arguments{Key: key}})
}

// wantBatches takes batches until no lane is ready, and compares their keys.
func (q *queue) wantBatches(t *testing.T, want string) {
	t.Helper()
	var batches []string
	for b := q.takeBatchLocked(); b != nil; b = q.takeBatchLocked() {
		var keys []string
		for _, c := range b {
			keys = append(keys, c.arguments.Key)
		}
		batches = append(batches, strings.Join(keys, " "))
	}
	if got := strings.Join(batches, " | "); got != want {
		t.Errorf("the statements are %q, want %q", got, want)
	}
}

func TestQueue_LanesInOrder(t *testing.T) {
	var q queue
	q.push(acquireLane, claimKind, 0, "grant")
	q.push(releaseLane, releaseKind, 0, "release")
	q.push(renewLane, extendKind, 0, "renew")
	q.wantBatches(t, "renew | release | grant")
}

func TestQueue_NoGrantWhileAReleaseWaits(t *testing.T) {
	var q queue
	q.running[releaseLane] = maxLaneStatements
	q.push(acquireLane, claimKind, 0, "grant")
	q.push(releaseLane, releaseKind, 0, "release")
	q.push(renewLane, extendKind, 0, "renew")
	q.wantBatches(t, "renew")

	q.running[releaseLane]--
	q.wantBatches(t, "release | grant")
}

func TestQueue_GrantsDoNotWaitForLateCompletionsWithoutToken(t *testing.T) {
	var q queue
	q.running[releaseLane] = maxLaneStatements
	q.pushLate(releaseKind, "first")
	q.pushLate(extendKind, "second")
	q.pushLate(claimKind, "third")
	q.push(acquireLane, claimKind, 0, "grant")
	q.wantBatches(t, "grant")

	// They still go first when their lane has room, and in their order.
	q.running[releaseLane] = 0
	q.push(acquireLane, claimKind, 0, "grant")
	q.wantBatches(t, "first | second | third | grant")
}

func TestQueue_NoGrantWhileAReleaseWaitsBehindLateCompletions(t *testing.T) {
	var q queue
	q.running[releaseLane] = maxLaneStatements
	q.pushLate(extendKind, "before")
	q.push(releaseLane, releaseKind, 0, "release")
	q.pushLate(claimKind, "after")
	q.push(acquireLane, claimKind, 0, "grant")
	q.wantBatches(t, "")

	q.running[releaseLane]--
	q.wantBatches(t, "before")

	q.running[releaseLane]--
	q.wantBatches(t, "release | grant")
}

func TestQueue_GrantsDoNotWaitForRenewals(t *testing.T) {
	var q queue
	q.running[renewLane] = maxLaneStatements
	q.push(renewLane, extendKind, 0, "renew")
	q.push(acquireLane, claimKind, 0, "grant")
	q.wantBatches(t, "grant")
}

func TestQueue_BatchHasOneKindAndEachKeyOnce(t *testing.T) {
	var q queue
	q.push(acquireLane, claimKind, 0, "a", "a")
	q.push(acquireLane, extendKind, 0, "join")
	q.push(acquireLane, claimKind, 0, "b", "a", "a", "a")
	q.wantBatches(t, "a b | a | join | a") // the lane is then full
}

func TestQueue_BatchIsLimited(t *testing.T) {
	var q queue
	var keys []string
	for n := range maxBatchCalls + 1 {
		keys = append(keys, fmt.Sprint(n))
	}
	q.push(acquireLane, claimKind, 0, keys...)
	q.wantBatches(t, strings.Join(keys[:32], " ")+" | 32")

	q.push(releaseLane, releaseKind, 100<<10, "a")
	q.push(releaseLane, releaseKind, 1<<20, "large")
	q.push(releaseLane, releaseKind, 100<<10, "b", "c")
	q.wantBatches(t, "a b | large | c")
}

func TestQueue_LeavesCallsForConnectingWorkers(t *testing.T) {
	q := queue{connecting: 2}
	q.push(acquireLane, claimKind, 0, "a", "b", "c", "d")
	q.wantBatches(t, "a b | c | d")

	// Nothing is left for a worker that would find the lane full.
	q.push(acquireLane, claimKind, 0, "e", "f", "g")
	q.wantBatches(t, "e f g")
}

// A dial that one call has started can fail at the deadline of a later call. Whichever comes first,
// that call has met the outage, and was never sent.
func TestQueue_DialFailsAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for round := range 1000 { // the order of two timers is random
			q := &queue{workers: maxConnections, outage: driver.ErrUnsent, outageAt: time.Now()}
			time.AfterFunc(callTimeout, func() {
				q.mu.Lock()
				defer q.mu.Unlock()
				q.handleConnectErrorLocked(driver.ErrUnsent)
			})

			_, err := q.do(&call{lane: acquireLane}, time.Now().Add(callTimeout))
			if !errors.Is(err, driver.ErrUnsent) || !driver.IsOutage(err) {
				t.Fatalf("round %d: the call got error %v, want the outage of the dial", round, err)
			}
		}
	})
}

// The engine rolls an attempt back unless it fails with ErrUnsent. A grant to such an attempt would
// lock its key for a whole TTL.
func TestQueue_UnsentCallIsNeverSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &queue{workers: maxConnections}
		_, err := q.do(&call{lane: acquireLane, arguments: arguments{Key: "abandoned"}}, time.Now().Add(callTimeout))
		if !errors.Is(err, driver.ErrUnsent) {
			t.Errorf("the call got error %v, want ErrUnsent", err)
		}
		q.wantBatches(t, "")
	})
}

// A call that has waited in the queue reaches its deadline before its statement times out.
func TestQueue_SentCallIsInconclusive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &queue{workers: maxConnections}
		time.AfterFunc(queueTimeout/2, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.wantBatches(t, "sent")
		})

		_, err := q.do(&call{lane: acquireLane, arguments: arguments{Key: "sent"}}, time.Now().Add(callTimeout))
		if !errors.Is(err, driver.ErrInconclusive) || errors.Is(err, driver.ErrUnsent) {
			t.Errorf("the call got error %v, want ErrInconclusive and not ErrUnsent", err)
		}
	})
}
