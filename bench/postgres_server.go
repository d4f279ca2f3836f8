package main

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

// postgres is a PostgreSQL and its counters.
type postgres struct {
	addr string  // only on loopback
	db   *sql.DB // one connection, whose round trips are not counted

	dsn        string       // for the driver pgx
	roundTrips atomic.Int64 // on the connections of dsn
}

// startPostgres starts a server on loopback whose commits wait for the disk.
func (b *bench) startPostgres(schema string) *postgres {
	port := redistest.Port(b)
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{Fsync: true, Port: port})
	check(err)
	b.Cleanup(server.Stop)

	addr := fmt.Sprintf("127.0.0.1:%d", port)
	p := connectPostgres(postgresURL(addr), schema)
	p.addr = addr
	return p
}

func postgresURL(addr string) string {
	return "postgres://postgres@" + addr + "/postgres?sslmode=disable"
}

type distantSettings struct{ RoundTrip, Commit time.Duration }

// startDistantPostgres returns the connection string of a server whose commits wait for a standby.
// As with startProxy, the delays come from another process.
func (b *bench) startDistantPostgres(roundTrip, commit time.Duration) (dsn string) {
	server := startChild(distantRole, distantSettings{roundTrip, commit})
	socket := server.readLine()
	b.keepUntilCleanup(server)
	return "user=postgres dbname=postgres port=5432 sslmode=disable host=" + filepath.Dir(socket)
}

func runDistantPostgres(s distantSettings) struct{} {
	runtime.GOMAXPROCS(proxyThreads)
	server, err := sqltest.StartDistantPostgres(sqltest.DistantOptions{RoundTrip: s.RoundTrip, Commit: s.Commit, Sleep: sleepExactly})
	check(err)
	defer server.Stop()

	fmt.Println(server.Socket())
	waitForParent()
	return struct{}{}
}

// connectPostgres connects to a server, and creates the tables.
func connectPostgres(dsn, schema string) *postgres {
	config, err := pgx.ParseConfig(dsn)
	check(err)
	p := &postgres{db: stdlib.OpenDB(*config)}
	p.db.SetMaxOpenConns(1)
	_, err = p.db.Exec(schema)
	check(err)

	counted := config.Copy()
	counted.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := config.DialFunc(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return countingConn{conn, &p.roundTrips}, nil
	}
	p.dsn = stdlib.RegisterConnConfig(counted)
	return p
}

// countingConn counts writes. pgx sends all that it has in one write and then awaits the reply, so
// each is a round trip.
type countingConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countingConn) Write(data []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(data)
}

// name returns the server's name and version.
func (p *postgres) name() string {
	var version string
	check(p.db.QueryRow(`SELECT split_part(current_setting('server_version'), ' ', 1)`).Scan(&version))
	return "PostgreSQL " + version
}

// commits returns a counter that grows by one for every transaction that writes or locks a row.
func (p *postgres) commits() (n int64) {
	check(p.db.QueryRow(`SELECT txid_snapshot_xmax(txid_current_snapshot())`).Scan(&n))
	return n
}

// startCPUClock returns a function that reports how much CPU time the server's processes have used
// since, including its background workers. That is 0 on other systems than Linux.
func (p *postgres) startCPUClock() (read func() time.Duration) {
	before := p.cpuByProcess()
	return func() (used time.Duration) {
		for pid, total := range p.cpuByProcess() {
			used += total - before[pid]
		}
		return used
	}
}

func (p *postgres) cpuByProcess() map[string]time.Duration {
	var pids string
	check(p.db.QueryRow(`SELECT string_agg(pid::text, ' ') FROM pg_stat_activity WHERE pid <> pg_backend_pid()`).Scan(&pids))

	cpu := map[string]time.Duration{}
	for pid := range strings.FieldsSeq(pids) {
		if text, err := os.ReadFile("/proc/" + pid + "/schedstat"); err == nil {
			nanos, _, _ := strings.Cut(string(text), " ")
			cpu[pid] = time.Duration(parseNumber(nanos))
		}
	}
	return cpu
}
