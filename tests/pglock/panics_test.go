//go:build unix

package pglock_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/pglock"
)

// stepTracer is a tracer of pgx that reports each step: "connect", "sweep", "start" or "end".
type stepTracer func(step string)

func (report stepTracer) TraceConnectStart(ctx context.Context, _ pgx.TraceConnectStartData) context.Context {
	report("connect")
	return ctx
}

func (stepTracer) TraceConnectEnd(context.Context, pgx.TraceConnectEndData) {}

func (report stepTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	if strings.HasPrefix(query.SQL, "DELETE") {
		report("sweep")
	} else {
		report("start")
	}
	return ctx
}

func (report stepTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {
	report("end")
}

func tracedBackend(t *testing.T, tracer stepTracer) (*database, core.Backend) {
	return configuredBackend(t, func(config *pgx.ConnConfig) { config.Tracer = tracer })
}

func configuredBackend(t *testing.T, configure func(*pgx.ConnConfig)) (*database, core.Backend) {
	sqltest.Require(t, "postgres")
	server, err := sqltest.SharedPostgres()
	must(t, err)
	db := newDatabase(t, server, clients[0])

	config, err := pgx.ParseConfig(db.dsn() + " application_name=" + db.name)
	must(t, err)
	configure(config)
	name := stdlib.RegisterConnConfig(config)
	backend := pglock.Backend("pgx", name)
	t.Cleanup(func() {
		backend.Close()
		stdlib.UnregisterConnConfig(name)
	})
	return db, backend
}

func TestDriverPanic_FailsOnlyItsCalls(t *testing.T) {
	for _, faulty := range []string{"connect", "start", "end"} {
		t.Run(faulty, func(t *testing.T) {
			defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would close a leaked connection

			var isFixed atomic.Bool
			db, backend := tracedBackend(t, func(step string) {
				if step == faulty && !isFixed.Load() {
					panic("no tenant in the context")
				}
			})

			for i := range 9 { // more than the pool has connections
				_, err := backend.Acquire(t.Context(), newHold(fmt.Sprint(i)))
				wantInconclusive(t, err)
			}
			testwait.Until(t, "the connections to be closed", func() bool { return db.connections("true") == 0 })

			isFixed.Store(true)
			_, err := claim(backend, newHold("k"))
			must(t, err)
		})
	}
}

// panickingConn panics after it has been closed, unless another connection has already panicked.
type panickingConn struct {
	net.Conn
	hasPanicked *atomic.Bool
}

func (c panickingConn) Close() error {
	err := c.Conn.Close()
	if !c.hasPanicked.Swap(true) {
		panic("the gauge is nil")
	}
	return err
}

// A worker closes a connection that turns out to be read-only, as after a failover.
func TestDriverPanic_InClose(t *testing.T) {
	var hasPanicked atomic.Bool
	_, backend := configuredBackend(t, func(config *pgx.ConnConfig) {
		config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return panickingConn{conn, &hasPanicked}, err
		}
		config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
			if hasPanicked.Load() {
				return nil
			}
			return conn.Exec(ctx, "SET default_transaction_read_only = on").Close()
		}
	})

	h := newHold("k")
	testwait.Until(t, "a grant on a new connection", func() bool {
		_, err := backend.Acquire(t.Context(), h)
		return err == nil
	})
	if !hasPanicked.Load() {
		t.Error("no read-only connection was closed")
	}
}

// panickingWriter panics after each write.
type panickingWriter struct{ *logtest.Buffer }

func (w panickingWriter) Write(line []byte) (int, error) {
	w.Buffer.Write(line)
	panic("the log is closed")
}

func TestSweep_DriverAndLoggerPanic(t *testing.T) {
	log := logtest.Capture(t)
	slog.SetDefault(slog.New(slog.NewTextHandler(panickingWriter{log}, nil)))
	_, backend := tracedBackend(t, func(step string) {
		if step == "sweep" {
			panic("no tenant in the context")
		}
	})

	h := newHold("k")
	_, err := claim(backend, h)
	must(t, err)
	testwait.Until(t, "the failed sweep to be logged", func() bool { return strings.Contains(log.String(), "were not deleted") })

	_, err = extend(backend, h)
	must(t, err)
}
