//go:build unix

package pglock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/deadhost"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/pglock"
)

func TestSeveralHosts_FirstIsDead(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		acquire(t, db.engine(), "held")
		hosts := fmt.Sprintf(" host=127.0.0.1,%s port=%d,5432 target_session_attrs=read-write connect_timeout=3",
			filepath.Dir(db.socket), deadhost.Start(t))
		locks := newEngine(t, fallback.Wrap(pglock.Backend(db.client.driver, db.dsn()+hosts)))

		testwait.Until(t, "a refusal from the second host", func() bool {
			_, err := locks.Acquire(t.Context(), "held")
			if errors.Is(err, core.ErrNotAcquired) {
				return true
			}
			wantInconclusive(t, err)
			return false
		})
		if lease := acquire(t, locks, "free", core.WithWait(time.Minute)); lease.Degraded() {
			t.Error("the fallback has granted a lock, want one from the second host")
		}
	})
}

func TestDeadHost_IsAnOutageForAllCalls(t *testing.T) {
	t.Parallel()
	port := deadhost.Start(t)
	for _, c := range clients {
		for _, setting := range []string{"", "connect_timeout=1"} {
			if c.name == "pq" && setting == "" {
				continue // it ignores the context while it connects, so the docs ask for the setting
			}
			t.Run(c.name+"/"+setting, func(t *testing.T) {
				t.Parallel()
				backend := pglock.Backend(c.driver, fmt.Sprintf("user=shop sslmode=disable host=127.0.0.1 port=%d %s", port, setting))
				shop := newShop(newEngine(t, backend), created, ginlock.WithFailOpen())

				// On a busy machine the error of the dial can come too late for a burst.
				testwait.Until(t, "a burst of which every request fails open", func() bool {
					statuses := make([]int, 20)
					inParallel(t, len(statuses), func(i int) error {
						statuses[i] = post(shop, fmt.Sprint("/orders/", i), "", "").Code
						return nil
					})
					return !slices.ContainsFunc(statuses, func(status int) bool { return status != http.StatusCreated })
				})
			})
		}
	}
}

// Most calls end while a dial is still under way. A fallback takes two such errors for a recovery.
func TestDeadHost_StaysAnOutageDuringALongDial(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	port := deadhost.Start(t)
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			backend := pglock.Backend(c.driver, fmt.Sprintf("user=shop sslmode=disable host=127.0.0.1 port=%d connect_timeout=5", port))
			defer backend.Close()

			awaitOutage(t, backend)
			for range 3 {
				if _, err := backend.Acquire(t.Context(), newHold("k")); !driver.IsOutage(err) {
					t.Errorf("a later call got error %v, want an outage", err)
				}
			}
		})
	}
}

func TestConnectTimeout_LimitsOnlyTheDial(t *testing.T) {
	t.Parallel()
	sqltest.Require(t, "postgres")
	server, err := sqltest.SharedPostgres()
	must(t, err)
	db := newDatabase(t, server, clients[0])
	config, err := pgx.ParseConfig(db.dsn())
	must(t, err)

	dials, pings := make(chan time.Duration, 100), make(chan time.Duration, 100)
	recordLimit := func(ctx context.Context, limits chan time.Duration) error {
		deadline, _ := ctx.Deadline()
		limits <- time.Until(deadline)
		return nil
	}
	sql.Register(db.name, connectorDriver{stdlib.GetConnector(*config,
		stdlib.OptionBeforeConnect(func(ctx context.Context, _ *pgx.ConnConfig) error { return recordLimit(ctx, dials) }),
		stdlib.OptionResetSession(func(ctx context.Context, _ *pgx.Conn) error { return recordLimit(ctx, pings) }))})

	for dsn, wantLongDial := range map[string]bool{
		"host=a": false, "host=a connect_timeout=0": false, "host=a,b connect_timeout = '3'": true, "postgres://a,b/?connect_timeout=10": true,
	} {
		backend := pglock.Backend(db.name, dsn)
		testwait.Until(t, "a connection is reused", func() bool {
			backend.(driver.Inspector).Inspect(t.Context(), driver.Key{Name: "k"})
			return len(pings) > 0
		})
		must(t, backend.Close())

		if dial := <-dials; (dial > driver.TripLimit) != wantLongDial || dial > 32*time.Second {
			t.Errorf("%s: the dial has a limit of %v, want one over 2 s: %v", dsn, dial, wantLongDial)
		}
		if ping := <-pings; ping > driver.TripLimit {
			t.Errorf("%s: the ping has a limit of %v, want less than 2 s", dsn, ping)
		}
		for len(dials) > 0 {
			<-dials
		}
	}
}

func TestClose_DuringCalls(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		backend := db.backend()
		db.exec(`INSERT INTO latchkit_locks VALUES ('k', '{}', 1, '', NULL, now())`)
		blocker := db.begin(`SELECT FROM latchkit_locks FOR UPDATE`)

		// One of these loses a race after Close, and needs a second statement.
		var claims []func() (driver.Grant, error)
		for range 2 {
			claims = append(claims, async(func() (driver.Grant, error) { return backend.Acquire(t.Context(), newHold("k")) }))
		}
		db.awaitBlocked(2)
		must(t, backend.Close())
		must(t, blocker.Rollback())

		for _, wait := range claims {
			if _, err := wait(); err != nil {
				wantError(t, err, core.ErrNotAcquired)
			}
		}
		testwait.Until(t, "no connection is left", func() bool { return db.connections("true") == 0 })
	})
}
