package pglock

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	maxConnections = 8 // the sweep has another

	// maxIdleTime closes connections before a firewall or proxy drops them unannounced.
	maxIdleTime = time.Minute

	// maxConnectTimeout limits a long attempt to connect, over all hosts. It lets connect_timeout=30
	// reach a second host.
	maxConnectTimeout = 32 * time.Second

	// maxLongAttempts leaves half of the workers free to notice that a server is back, while the others
	// wait for a host that has gone. With fewer, a server that is slow to reach regains its connections
	// too slowly.
	maxLongAttempts = maxConnections / 2
)

// connectTimeoutSetting matches a positive connect_timeout, in a URL or among keywords.
var connectTimeoutSetting = regexp.MustCompile(`\bconnect_timeout\s*=\s*'?0*[1-9]`)

// source is the arguments of [sql.Open].
type source struct{ driverName, dataSourceName string }

// open returns a handle that has no connection yet.
func (s source) open() (*sql.DB, error) {
	// The error of sql.Open quotes an unknown name, which would show the password.
	mayBeConnectionString := strings.ContainsAny(s.driverName, "=:@")
	if mayBeConnectionString && !slices.Contains(sql.Drivers(), s.driverName) {
		return nil, fmt.Errorf("%w: pglock.Backend: the first argument must be the name of a driver, and the second the connection string",
			driver.ErrInvalidOption)
	}

	db, err := sql.Open(s.driverName, s.dataSourceName)
	if err != nil {
		return nil, fmt.Errorf("%w: pglock.Backend: %w", driver.ErrInvalidOption, withoutURL(err))
	}
	return db, nil
}

// pool has the connections of the workers.
type pool struct {
	db                *sql.DB
	hasConnectTimeout bool

	closed     context.Context // ends the attempts to connect
	markClosed context.CancelFunc

	longAttempts chan struct{} // has an element for each long attempt that is running
	successes    atomic.Int64  // of connect
	hasPanicked  atomic.Bool   // see callDriver
}

func openPool(s source) (*pool, error) {
	db, err := s.open()
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(maxConnections)
	db.SetMaxIdleConns(maxConnections)
	db.SetConnMaxIdleTime(maxIdleTime)

	p := &pool{
		db:                db,
		hasConnectTimeout: connectTimeoutSetting.MatchString(s.dataSourceName),
		longAttempts:      make(chan struct{}, maxLongAttempts),
	}
	p.closed, p.markClosed = context.WithCancel(context.Background())
	return p, nil
}

func (p *pool) hasIdle() bool { return p.db.Stats().Idle > 0 }

// connect reserves a connection. The query methods of sql.DB will not do, because they repeat a
// statement whose reply lib/pq has lost. A release that succeeded would then report a lost lease.
func (p *pool) connect(ctx context.Context) (*sql.Conn, error) {
	// The attempts are repeated here, because whatever connect returns replaces the queue's outage.
	for {
		began, successes := time.Now(), p.successes.Load()
		conn, isShort, err := p.attempt(ctx)
		if err == nil {
			p.successes.Add(1)
			return conn, nil
		}

		// After a fast failure the driver has tried every host, and a repeat would be a busy loop. The
		// clock decides, because a dial can time out just before its context.
		failedFast := time.Since(began) < replyTimeout
		// A dial from before a failover says nothing about the server that another worker has reached.
		isOutdated := p.successes.Load() != successes

		switch {
		case !failedFast && (isShort || isOutdated):
			continue
		case isOutdated && driver.IsOutage(err):
			return nil, driver.Inconclusive(err)
		}
		return nil, err
	}
}

// attempt tries once to get a connection. isShort reports whether it had less time than the string's
// connect_timeout may need. That setting does not cover the ping of an idle connection, so an attempt
// that expects one is short.
func (p *pool) attempt(ctx context.Context) (conn *sql.Conn, isShort bool, err error) {
	timeout, isShort := replyTimeout, p.hasConnectTimeout
	if p.hasConnectTimeout && !p.hasIdle() {
		select {
		case p.longAttempts <- struct{}{}:
			defer func() { <-p.longAttempts }()
			timeout, isShort = maxConnectTimeout, false
		default:
		}
	}

	conn, err = p.connectWithin(ctx, timeout)
	return conn, isShort, err
}

func (p *pool) connectWithin(ctx context.Context, timeout time.Duration) (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(p.closed, cancel)
	defer stop()

	var conn *sql.Conn
	err := p.callDriver(func() (err error) {
		conn, err = p.db.Conn(ctx)
		return err
	})
	if err != nil {
		return nil, classifyConnectError(err)
	}
	return conn, nil
}

// giveBack ends the reservation of conn, and closes it unless it is reusable.
func (p *pool) giveBack(conn *sql.Conn, isReusable bool) {
	_ = p.callDriver(func() error {
		switch {
		case isReusable:
		case p.hasPanicked.Load():
			// conn.Close would wait forever for a statement that has panicked.
			return conn.Raw(func(raw any) error { return raw.(sqldriver.Conn).Close() })
		default:
			_ = conn.Raw(func(any) error { return sqldriver.ErrBadConn })
		}
		return conn.Close()
	})
}

// close closes the idle connections now, and the others when their statements end.
func (p *pool) close() {
	_ = p.db.Close() // it fails only for connections that were already broken
	p.markClosed()
}
