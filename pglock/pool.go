package pglock

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	maxConnections = 8 // the sweep has another

	// maxIdleTime closes connections before a firewall or proxy drops them unannounced.
	maxIdleTime = time.Minute

	// maxConnectTimeout limits an attempt to connect, over all hosts, if the string has connect_timeout.
	maxConnectTimeout = 30 * time.Second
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
}

func openPool(s source) (*pool, error) {
	db, err := s.open()
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(maxConnections)
	db.SetMaxIdleConns(maxConnections)
	db.SetConnMaxIdleTime(maxIdleTime)

	p := &pool{db: db, hasConnectTimeout: connectTimeoutSetting.MatchString(s.dataSourceName)}
	p.closed, p.markClosed = context.WithCancel(context.Background())
	return p, nil
}

func (p *pool) hasIdle() bool { return p.db.Stats().Idle > 0 }

// connect reserves a connection. The query methods of sql.DB will not do, because they repeat a
// statement whose reply lib/pq has lost. A release that succeeded would then report a lost lease.
func (p *pool) connect(ctx context.Context) (*sql.Conn, error) {
	if !p.hasConnectTimeout {
		return p.connectWithin(ctx, replyTimeout)
	}

	// connect_timeout does not cover the ping of an idle connection, so those get the short limit. The
	// error is dropped, because the pool may have gone on to dial, without the time to try every host.
	for p.hasIdle() {
		if conn, err := p.connectWithin(ctx, replyTimeout); err == nil {
			return conn, nil
		}
	}
	return p.connectWithin(ctx, maxConnectTimeout)
}

func (p *pool) connectWithin(ctx context.Context, timeout time.Duration) (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(p.closed, cancel)
	defer stop()

	conn, err := p.db.Conn(ctx)
	if err != nil {
		return nil, classifyConnectError(err)
	}
	return conn, nil
}

// close closes the idle connections now, and the others when their statements end.
func (p *pool) close() {
	_ = p.db.Close() // it fails only for connections that were already broken
	p.markClosed()
}
