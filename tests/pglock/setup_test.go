//go:build unix

package pglock_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

func wantText(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one with %q", err, text)
	}
}

// setUpError returns the error of a lock on a wrong set-up, which must not pass for an outage.
func setUpError(t *testing.T, backend core.Backend) error {
	t.Helper()
	locks := newEngine(t, fallback.Wrap(backend))
	for range 4 { // more than the breaker needs
		if got := post(newShop(locks, created, ginlock.WithFailOpen()), "/orders/1", "", ""); got.Code < http.StatusInternalServerError {
			t.Errorf("the request got the status %d, want 5xx, because a faulty set-up must not fail open", got.Code)
		}
	}
	_, err := locks.Acquire(t.Context(), "k")
	return err
}

// newRole creates a role that can see the test's schema, and has no privilege on its table.
func (db *database) newRole() (role string) {
	db.exec("CREATE ROLE " + db.name + " LOGIN")
	db.exec("GRANT USAGE ON SCHEMA " + db.name + " TO " + db.name)
	return db.name
}

func TestNew_UnknownDriver(t *testing.T) {
	_, err := core.New(pglock.Backend("postgresql", ""))
	wantError(t, err, core.ErrInvalidOption)
	wantText(t, err, `unknown driver "postgresql"`)
}

func TestNew_SwappedArgumentsHideThePassword(t *testing.T) {
	for _, dsn := range []string{"postgres://shop:secret@db/shop", "user=shop password=secret"} {
		_, err := core.New(pglock.Backend(dsn, "pgx"))
		wantError(t, err, core.ErrInvalidOption)
		wantText(t, err, "the first argument must be the name of a driver")
		if strings.Contains(err.Error(), "secret") {
			t.Errorf("got error %v, want one without the password", err)
		}
	}
}

func TestMalformedURL_HidesThePassword(t *testing.T) {
	for _, c := range clients {
		locks, err := core.New(pglock.Backend(c.driver, "postgres://shop:top%secret@/shop?host="+t.TempDir()))
		if err == nil {
			_, err = locks.Acquire(t.Context(), "k")
			must(t, locks.Close(t.Context()))
		}
		if err == nil || strings.Contains(err.Error(), "secret") || !strings.Contains(err.Error(), "URL") {
			t.Errorf("%s: got the error %v, want one that names the URL and hides the password", c.name, err)
		}
	}
}

var createPasswordUser sync.Once

func TestWrongCredentials_AreDenied(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		createPasswordUser.Do(func() { db.exec("CREATE ROLE " + sqltest.PostgresPasswordUser + " LOGIN SUPERUSER PASSWORD 'right'") })
		acquire(t, db.with("user="+sqltest.PostgresPasswordUser+" password=right").engine(), "k")

		for settings, text := range map[string]string{
			"user=" + sqltest.PostgresPasswordUser + " password=wrong": "password authentication failed",
			"user=nobody":          "does not exist",
			"user=" + db.newRole(): "permission denied for table",
		} {
			err := setUpError(t, db.with(settings).backend())
			wantError(t, err, core.ErrDenied)
			wantText(t, err, text)
		}
	})
}

func TestWrongConnectionString_IsNoOutage(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		for settings, text := range map[string]string{"dbname=missing": `"missing" does not exist`, "pool_max_conns=10": "pool_max_conns"} {
			err := setUpError(t, db.with(settings).backend())
			wantInconclusive(t, err)
			wantText(t, err, text)
		}
	})
}

func TestMissingTable_NamesSchema(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		db.exec(`DROP TABLE latchkit_locks`)
		locks := db.engine()
		_, lockErr := locks.Acquire(t.Context(), "k")
		_, inspectErr := locks.Inspect(t.Context(), "k")
		for _, err := range []error{lockErr, inspectErr, locks.ForceRelease(t.Context(), "k"), setUpError(t, db.backend())} {
			wantError(t, err, core.ErrInvalidOption)
			wantText(t, err, "pglock.Schema()")
		}

		db.exec(pglock.Schema())
		acquire(t, locks, "k")
	})
}

func TestSchema_AtEveryStart(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.exec(`DROP TABLE latchkit_locks`)
		var instances sync.WaitGroup
		for range 6 {
			instances.Go(func() {
				if _, err := db.Exec(pglock.Schema()); err != nil {
					t.Error(err)
				}
			})
		}
		instances.Wait()
		acquire(t, db.engine(), "k")

		// A later start waits for no writer, needs no privilege, and keeps the locks.
		db.begin(`UPDATE latchkit_locks SET fence = fence`)
		db.with("lock_timeout=30s user=" + db.newRole()).exec(pglock.Schema())
		refusal(t, db.engine(), "k")
	})
}
