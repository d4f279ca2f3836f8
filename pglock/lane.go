package pglock

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	laneSize = 4

	// maxIdleTime closes connections before a firewall or proxy drops them unannounced.
	maxIdleTime = time.Minute

	// These limits count from the start of a call. One that gets no connection within queueTimeout is
	// not sent, so an overload does not cancel statements, which would cost a connection each. The
	// driver has until replyTimeout, and is abandoned at abandonTimeout.
	queueTimeout   = driver.TripLimit / 2
	replyTimeout   = driver.TripLimit - 200*time.Millisecond
	abandonTimeout = driver.TripLimit - 100*time.Millisecond
)

// lane is a pool of connections. Calls wait for one in order of arrival.
type lane struct {
	open  func() (*sql.DB, error)
	slots chan struct{} // has an element for each call that uses a connection

	mu sync.Mutex
	db *sql.DB // nil until the first call, and after close
}

func newLane(open func() (*sql.DB, error)) *lane {
	return &lane{open: open, slots: make(chan struct{}, laneSize)}
}

// call runs fn on a connection of l, and returns within [driver.TripLimit].
func call[T any](ctx context.Context, l *lane, fn func(session) (T, error)) (T, error) {
	start := time.Now()
	timer := time.NewTimer(queueTimeout)
	defer timer.Stop()

	var zero T
	select {
	case l.slots <- struct{}{}:
	case <-timer.C:
		return zero, errLaneBusy
	}

	// lib/pq ignores the context while the server is silent, so fn needs a goroutine of its own.
	var value T
	done := make(chan error, 1)
	go func() {
		defer func() { <-l.slots }()
		ctx, cancel := context.WithDeadline(ctx, start.Add(replyTimeout))
		defer cancel()

		conn, err := l.connect(ctx)
		if err == nil {
			value, err = fn(session{ctx, conn})
			_ = conn.Close()
		}
		done <- err
	}()

	timer.Reset(abandonTimeout - time.Since(start))
	select {
	case err := <-done:
		return value, err
	case <-timer.C:
		return zero, errNoReply
	}
}

// connect reserves a connection. The query methods of sql.DB will not do, because they repeat a
// statement whose reply lib/pq has lost. A release that succeeded would then report a lost lease.
func (l *lane) connect(ctx context.Context) (*sql.Conn, error) {
	for {
		db, err := l.pool()
		if err != nil {
			return nil, err
		}

		conn, err := db.Conn(ctx)
		if err == nil {
			return conn, nil
		}
		if !l.hasClosed(db) { // another engine over the same backend may have closed it
			return nil, classifyConnectError(err)
		}
	}
}

// pool returns the lane's pool, which it opens if necessary.
func (l *lane) pool() (*sql.DB, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.db == nil {
		db, err := l.open()
		if err != nil {
			return nil, err
		}
		db.SetMaxOpenConns(laneSize)
		db.SetMaxIdleConns(laneSize)
		db.SetConnMaxIdleTime(maxIdleTime)
		l.db = db
	}
	return l.db, nil
}

func (l *lane) hasClosed(db *sql.DB) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.db != db
}

// close closes the idle connections now, and the others when their calls end.
func (l *lane) close() {
	l.mu.Lock()
	db := l.db
	l.db = nil
	l.mu.Unlock()

	if db != nil {
		_ = db.Close() // it fails only for connections that were already broken
	}
}

// session is the connection and the deadline of one call.
type session struct {
	ctx  context.Context
	conn *sql.Conn
}

// queryRow runs a statement in a transaction of its own, and reports whether it returned a row. Its
// errors are those of package driver.
func (s session) queryRow(query string, args []any, dest ...any) (found bool, err error) {
	for {
		err := s.conn.QueryRowContext(s.ctx, query, args...).Scan(dest...)

		switch state := sqlState(err); {
		case s.ctx.Err() != nil:
			// The driver cancels the statement at the deadline. If that ends its wait for a synchronous
			// standby, the server reports a commit that a failover may lose.
			return false, errNoReply
		case err == nil, errors.Is(err, sql.ErrNoRows):
			return err == nil, nil
		case state == serializationFailure:
			continue // a lost race under a stricter default isolation level; nothing was written
		case state == readOnlyTransaction:
			// The server has become a replica. A new connection may reach the primary.
			_ = s.conn.Raw(func(any) error { return sqldriver.ErrBadConn })
		}
		return false, classifyStatementError(err)
	}
}
