//go:build unix

package pglock_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lib/pq"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

// Without binary_parameters, lib/pq prepares and runs a statement in two round trips. PgBouncer may
// send the second to a session in which another client has prepared something else.

// mixUp is lib/pq behind a pooler that runs the statement that it is told to.
type mixUp struct {
	mu            sync.Mutex
	last, instead string
}

func (m *mixUp) Open(dsn string) (sqldriver.Conn, error) {
	conn, err := pq.Driver{}.Open(dsn)
	return mixUpConn{conn, m}, err
}

// runInstead sets the statement for later queries, or "" for their own. It returns the last query.
func (m *mixUp) runInstead(statement string) (last string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.instead = statement
	return m.last
}

type mixUpConn struct {
	sqldriver.Conn
	*mixUp
}

func (c mixUpConn) QueryContext(ctx context.Context, query string, args []sqldriver.NamedValue) (sqldriver.Rows, error) {
	c.mu.Lock()
	if c.last = query; c.instead != "" {
		query = c.instead
	}
	c.mu.Unlock()
	return c.Conn.(sqldriver.QueryerContext).QueryContext(ctx, query, args)
}

func TestWrongStatement_DoesNothing(t *testing.T) {
	t.Parallel()
	sqltest.Require(t, "postgres")
	server, err := sqltest.SharedPostgres()
	must(t, err)
	db := newDatabase(t, server, clients[1])
	pooler := new(mixUp)
	sql.Register(db.name, pooler)
	backend := pglock.Backend(db.name, db.dsn())
	defer backend.Close()

	held := newHold("held")
	calls := map[string]func() error{
		"claim":    func() error { _, err := claim(backend, newHold("free")); return err },
		"extend":   func() error { _, err := extend(backend, held); return err },
		"complete": func() error { return release(backend, held, driver.After{Keep: time.Hour, Result: []byte("receipt")}) },
		"inspect":  func() error { _, err := backend.(driver.Inspector).Inspect(t.Context(), held.Key); return err },
		"force":    func() error { return backend.(driver.Inspector).ForceRelease(t.Context(), held.Key) },
	}
	statements := map[string]string{}
	for name, call := range calls {
		call()
		statements[name] = pooler.runInstead("")
	}

	db.exec(`DELETE FROM latchkit_locks`)
	_, err = claim(backend, held)
	must(t, err)
	const tableSQL = `SELECT string_agg(l::text, ', ') FROM latchkit_locks l`
	before := db.queryText(tableSQL)

	for name, call := range calls {
		for other, statement := range statements {
			if other == name {
				continue
			}
			pooler.runInstead(statement)
			wantInconclusive(t, call())
			if after := db.queryText(tableSQL); after != before {
				t.Fatalf("%s run as %s changed the table from %s to %s", name, other, before, after)
			}
		}
	}
}

func TestPgBouncer_WithoutBinaryParameters(t *testing.T) {
	t.Parallel()
	sqltest.Require(t, "pgbouncer")
	server, err := sqltest.SharedPostgres()
	must(t, err)
	db := newPooledDatabase(t, server, clients[1])
	careful := db.backend()
	careless := pglock.Backend("postgres", strings.Replace(db.dsn(), db.client.forPgBouncer, "", 1))
	defer careless.Close()

	inParallel(t, 4, func(caller int) error {
		for i := range 200 {
			h := newHold(fmt.Sprint(caller, "-", i))
			if _, err := careless.Acquire(t.Context(), h); err != nil {
				continue
			}
			_, extendErr := careless.Extend(t.Context(), h)
			_, completeErr := careless.Release(t.Context(), h, driver.After{Keep: time.Hour, Result: resultOf(i)})
			if err := errors.Join(extendErr, completeErr); errors.Is(err, core.ErrLost) {
				return err
			}
			if completeErr == nil {
				_, err := claim(careful, newHold(h.Key.Name))
				if err := wantStoredResult(err, i); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
