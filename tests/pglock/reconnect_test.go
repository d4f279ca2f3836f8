//go:build unix

package pglock_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/deadhost"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/pglock"
)

// This file has the failovers in which a process loses its connections, and gets none for 3 s.

const failoverGap = 3 * time.Second

// The hosts in a connection string. A router replaces them, so they are never dialed.
const firstHost, secondHost = "127.0.0.1:1", "127.0.0.1:2"

// router stands for DNS: it says where a new connection to a host leads. A dial that has begun stays
// with its address.
type router struct {
	mu          sync.Mutex
	routes      map[string]net.Addr
	connections []net.Conn
	dials       atomic.Int64 // that are under way
	closed      context.Context
}

func (r *router) route(first, second net.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.routes = map[string]net.Addr{firstHost: first, secondHost: second}
}

func (r *router) countConnections() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.connections)
}

// breakConnections ends the open connections, as a server does that crashes.
func (r *router) breakConnections() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, conn := range r.connections {
		conn.(*net.UnixConn).CloseRead()
		conn.(*net.UnixConn).CloseWrite()
	}
}

func (r *router) DialContext(ctx context.Context, _, host string) (net.Conn, error) {
	r.dials.Add(1)
	defer r.dials.Add(-1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.closed, cancel)()

	r.mu.Lock()
	address := r.routes[host]
	r.mu.Unlock()
	conn, err := new(net.Dialer).DialContext(ctx, address.Network(), address.String())
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.connections = append(r.connections, conn)
	}
	return conn, err
}

// Dial and DialTimeout complete pq.Dialer. lib/pq prefers DialContext.
func (r *router) Dial(network, host string) (net.Conn, error) {
	return r.DialContext(context.Background(), network, host)
}

func (r *router) DialTimeout(network, host string, _ time.Duration) (net.Conn, error) {
	return r.Dial(network, host)
}

// Open opens a connection as lib/pq's own driver does, which is without a context.
func (r *router) Open(dsn string) (sqldriver.Conn, error) { return pq.DialOpen(r, dsn) }

// backend returns a backend that connects through r.
func (r *router) backend(db *database, dsn string) core.Backend {
	if db.client.name == "pq" {
		sql.Register(db.name, r)
		return pglock.Backend(db.name, dsn)
	}

	config, err := pgx.ParseConfig(dsn)
	must(db.t, err)
	config.DialFunc = r.DialContext
	sql.Register(db.name, connectorDriver{stdlib.GetConnector(*config)})
	return pglock.Backend(db.name, dsn)
}

type topology string

const (
	oneHost        topology = "one host"
	twoHosts       topology = "two hosts that return"
	firstStaysDown topology = "two hosts, the first stays down"
)

// failover is one row of the table.
type failover struct {
	client   client
	topology topology
	timeout  time.Duration // connect_timeout, or 0
	isSilent bool          // a host that is down drops packets, instead of refusing connections
}

// isAdvisedAgainst reports whether the manual says that locks do not recover in this set-up.
func (f failover) isAdvisedAgainst() bool {
	return f.isSilent && f.timeout == 0 && (f.client.name == "pq" || f.topology == firstStaysDown)
}

// waitsForTimeout reports whether locks work only once a dial has timed out. lib/pq cannot give up a
// dial, and both drivers always try the first host first.
func (f failover) waitsForTimeout() bool {
	return f.isSilent && (f.client.name == "pq" || f.topology == firstStaysDown)
}

// recoveryLimit is how soon after the gap locks must work. An attempt that began in the gap may take 1.8 s.
func (f failover) recoveryLimit() time.Duration {
	switch {
	case f.waitsForTimeout():
		return f.timeout + 3*time.Second
	case *runAll:
		return 3 * time.Second
	default:
		return f.timeout - failoverGap - time.Second // beside other packages' tests: before the old dials end
	}
}

// isNoOutage reports whether every dial that times out has a second host left, or is overtaken by a
// new one.
func (f failover) isNoOutage() bool {
	cannotKnow := f.client.name == "pq" && f.topology == oneHost
	return f.isSilent && f.timeout > failoverGap && !cannotKnow
}

func TestFailover(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	sqltest.Require(t, "postgres")
	for _, c := range clients {
		for _, topology := range []topology{oneHost, twoHosts, firstStaysDown} {
			for _, timeout := range []time.Duration{0, time.Second, 10 * time.Second, 30 * time.Second} {
				for oldHost, isSilent := range map[string]bool{"refuses": false, "is silent": true} {
					if f := (failover{c, topology, timeout, isSilent}); !f.isAdvisedAgainst() {
						t.Run(fmt.Sprint(c.name, "/", topology, "/", timeout, "/", oldHost), f.run)
					}
				}
			}
		}
	}
}

func (f failover) run(t *testing.T) {
	if isQuick := f == (failover{clients[0], oneHost, 10 * time.Second, true}); !isQuick && !*runAll {
		t.Skip("make test-outages runs this case")
	}
	t.Parallel()
	server, err := sqltest.SharedPostgres()
	must(t, err)
	db := newDatabase(t, server, f.client)

	var up, down net.Addr = &net.UnixAddr{Net: "unix", Name: db.socket}, &net.UnixAddr{Net: "unix", Name: db.socket + ".gone"}
	if f.isSilent {
		down = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: deadhost.Start(t)}
	}
	hosts := "host=127.0.0.1 port=1"
	if f.topology != oneHost {
		hosts = "host=127.0.0.1,127.0.0.1 port=1,2 target_session_attrs=read-write"
	}
	r := &router{closed: t.Context()}
	r.route(up, up)
	backend := r.backend(db, fmt.Sprint(db.dsn(), " ", hosts, " application_name=", db.name, " connect_timeout=", f.timeout.Seconds()))

	// The TTL is the default, unless the timeout alone would use it up.
	ttl := 30 * time.Second
	if f.waitsForTimeout() {
		ttl = max(ttl, 3*f.timeout)
	}
	lease := acquire(t, newEngine(t, backend), "job", core.WithTTL(ttl), core.WithWait(time.Minute))
	testwait.Until(t, "the end of the sweep", func() bool {
		return r.countConnections() > 1 && db.connections("query NOT LIKE 'WITH calls%'") == 0
	})

	r.route(down, down)
	r.breakConnections()
	load := startLoad(t, backend)
	time.Sleep(failoverGap)
	if f.topology == firstStaysDown {
		r.route(down, up)
	} else {
		r.route(up, up)
	}
	returned := time.Now()

	testwait.Until(t, "a lock after the failover", func() bool { return !load.summary().firstGrant.IsZero() })
	if took := load.summary().firstGrant.Sub(returned); took > f.recoveryLimit() {
		t.Errorf("locks worked %v after the server returned, want %v at most", took, f.recoveryLimit())
	}
	testwait.Until(t, "the end of the old dials", func() bool { return f.topology == firstStaysDown || r.dials.Load() == 0 })
	grants := load.summary().grants
	testwait.Until(t, "more locks", func() bool { return load.summary().grants > grants+100 })

	switch got := load.summary(); {
	case got.lateOutage != nil:
		t.Errorf("a call that began after locks worked again got the outage %v, want none", got.lateOutage)
	case f.isNoOutage() && got.outages > 0:
		t.Errorf("%d calls got an outage, want none", got.outages)
	case !f.isSilent && got.outages == 0:
		t.Error("no call got an outage while connections were refused, want some")
	}
	must(t, lease.Extend(t.Context(), ttl))
}

// load takes 100 locks a second until the test ends.
type load struct {
	mu   sync.Mutex
	seen loadSummary
}

type loadSummary struct {
	grants, outages int
	firstGrant      time.Time
	lateOutage      error // of a call that began after firstGrant
}

func startLoad(t *testing.T, backend core.Backend) *load {
	l := new(load)
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	calls.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); t.Context().Err() == nil; <-tick {
			calls.Go(func() {
				isLate := l.summary().grants > 0
				_, err := backend.Acquire(t.Context(), newHold(driver.NewOwner()))
				l.record(err, isLate)
			})
		}
	})
	return l
}

func (l *load) record(err error, isLate bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		if l.seen.grants++; l.seen.grants == 1 {
			l.seen.firstGrant = time.Now()
		}
	case driver.IsOutage(err):
		if l.seen.outages++; isLate {
			l.seen.lateOutage = err
		}
	}
}

func (l *load) summary() loadSummary {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen
}
