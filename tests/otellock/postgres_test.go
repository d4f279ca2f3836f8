//go:build unix

package otellock_test

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

func TestCause_Postgres(t *testing.T) {
	sqltest.Require(t, "postgres")
	logtest.Capture(t)
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Stop)

	source := func(user string) string {
		return fmt.Sprintf("host=%s user=%s password=wrong dbname=postgres sslmode=disable", filepath.Dir(server.Socket()), user)
	}
	db, err := sql.Open("pgx", source("postgres"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1) // so that BEGIN and ROLLBACK reach the same session

	exec := func(t *testing.T, statements string) {
		t.Helper()
		if _, err := db.Exec(statements); err != nil {
			t.Fatal(err)
		}
	}
	exec(t, pglock.Schema())
	exec(t, `CREATE ROLE `+sqltest.PostgresPasswordUser+` LOGIN PASSWORD 'right';
		CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$`)

	for _, driver := range []string{"pgx", "postgres"} {
		t.Run(driver+"/wrong password", func(t *testing.T) {
			l := newFixture(t)
			l.locks(pglock.Backend(driver, source(sqltest.PostgresPasswordUser))).Acquire(t.Context(), "k")
			l.wantFailure("denied", "latchkit: denied by the server: SQLSTATE 28P01")
		})

		t.Run(driver+"/refused statement", func(t *testing.T) {
			exec(t, `CREATE TRIGGER refuse BEFORE INSERT ON latchkit_locks FOR EACH ROW EXECUTE FUNCTION refuse()`)
			l := newFixture(t)
			locks := l.locks(pglock.Backend(driver, source("postgres")))
			defer exec(t, `DROP TRIGGER refuse ON latchkit_locks`)

			locks.Acquire(t.Context(), "k")
			l.wantFailure("unavailable", "latchkit: backend unavailable: SQLSTATE 53100")
		})
	}

	// The first calls get a connection and no reply, and the others get no connection.
	t.Run("blocked table", func(t *testing.T) {
		l := newFixture(t)
		locks := l.locks(pglock.Backend("pgx", source("postgres")))
		exec(t, `BEGIN; LOCK TABLE latchkit_locks`)
		defer exec(t, `ROLLBACK`)

		var callers sync.WaitGroup
		for i := range 200 {
			callers.Go(func() { locks.Acquire(t.Context(), fmt.Sprint(i)) })
		}
		callers.Wait()

		got := map[string]int{}
		for _, span := range l.spansNamed("lock.acquire") {
			got[span.Status().Description]++
		}
		for _, cause := range []string{"no reply", "connections busy"} {
			if got["latchkit: backend unavailable: "+cause] == 0 {
				t.Errorf("the spans say %v, want some with %q", got, cause)
			}
		}
	})
}
