package pglock

import (
	"context"
	"database/sql"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// A worker first gets a connection and only then takes calls, so that no call depends on one attempt
// to connect. It ends when no lane is ready, so an idle process has no goroutine.

// connectBackoff is how long the queue makes do with its connections after it was refused another.
const connectBackoff = time.Second

// startWorkerLocked starts a worker if a lane is ready and a connection may be had.
func (q *queue) startWorkerLocked() {
	next := q.nextLocked()
	if next == nil || q.workers == maxConnections {
		return
	}

	hasActiveWorker := q.connecting > 0 || q.isInUseLocked()
	if hasActiveWorker && time.Since(q.refusedAt) < connectBackoff && !q.pool.hasIdle() {
		return
	}

	q.workers++
	q.connecting++
	go q.work(next.ctx)
}

// work is the life of a worker. ctx has the values for its attempt to connect.
func (q *queue) work(ctx context.Context) {
	conn, err := q.pool.connect(ctx)

	q.mu.Lock()
	defer q.mu.Unlock()
	q.connecting--
	q.outage = nil
	if driver.IsOutage(err) {
		q.outage, q.outageAt = err, time.Now()
	}

	if err != nil {
		q.handleConnectErrorLocked(err)
	} else {
		q.serveLocked(conn)
	}

	q.workers--
	q.startWorkerLocked()
}

// handleConnectErrorLocked fails the waiting calls, unless another connection can serve them.
func (q *queue) handleConnectErrorLocked(err error) {
	// A server at its connection limit may still accept the attempts that are under way. One that is
	// down will not, and a fallback should learn that at once.
	expectsConnection := !driver.IsOutage(err) && (q.connecting > 0 || q.pool.hasIdle())
	if q.isInUseLocked() || expectsConnection {
		q.refusedAt = time.Now()
		return
	}
	q.failWaitingLocked(err)
}

// serveLocked runs statements on conn until no lane is ready or one fails, and then gives conn back.
// It releases mu while it uses conn.
func (q *queue) serveLocked(conn *sql.Conn) {
	isReusable := true
	for b := q.takeBatchLocked(); b != nil; b = q.takeBatchLocked() {
		if q.connecting == 0 {
			q.startWorkerLocked() // for the rest of the lane, or for the grants that it has held up
		}

		if err := q.runLocked(conn, b); err != nil {
			// Without a SQLSTATE the connection may be broken. If the server has become a replica, a
			// new connection may reach the primary.
			state := sqlState(err)
			isReusable = state != "" && state != readOnlyTransaction
			break
		}
	}

	q.mu.Unlock()
	defer q.mu.Lock()
	q.pool.giveBack(conn, isReusable)
}

// runLocked runs the statement of b, finishes b and returns its error. It releases mu meanwhile.
func (q *queue) runLocked(conn *sql.Conn, b batch) error {
	q.mu.Unlock()
	ctx, cancel := context.WithTimeout(b[0].ctx, replyTimeout)
	defer cancel()

	// lib/pq ignores the context while the server is silent. The calls and the lane must not wait for it.
	stopTimeout := context.AfterFunc(ctx, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.finishBatchLocked(b, nil, errNoReply)
		q.startWorkerLocked()
	})

	// A stricter default isolation level turns a lost race into an error. Nothing was written.
	var replies []reply
	err := q.pool.callDriver(func() (err error) {
		replies, err = b.query(ctx, conn)
		for sqlState(err) == serializationFailure {
			replies, err = b.query(ctx, conn)
		}
		return err
	})

	// The driver cancels the statement at the deadline. If that ends its wait for a synchronous standby,
	// the server reports a commit that a failover may lose, so a late reply is dropped.
	isLate := ctx.Err() != nil || !stopTimeout()

	q.mu.Lock()
	if isLate {
		return errNoReply
	}
	if err != nil {
		err = classifyStatementError(err)
	}
	q.finishBatchLocked(b, replies, err)
	return err
}
