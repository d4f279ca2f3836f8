//go:build unix

package pglock_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/pglock"
)

// wantInconclusive checks that err is a failure on which no fallback engages.
func wantInconclusive(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, core.ErrUnavailable) || driver.IsOutage(err) || errors.Is(err, core.ErrLost) {
		t.Fatalf("got error %v, want an ErrUnavailable that is no outage", err)
	}
}

// awaitOutage tries a lock until that fails with an outage. Stale connections are inconclusive.
func awaitOutage(t *testing.T, backend core.Backend) (err error) {
	t.Helper()
	testwait.Until(t, "an outage", func() bool {
		_, err = backend.Acquire(t.Context(), newHold(driver.NewOwner()))
		return driver.IsOutage(err)
	})
	return err
}

// awaitRenewal extends a lease as soon as the server is back, and fails the test if it is lost.
func awaitRenewal(t *testing.T, lease *core.Lease) {
	t.Helper()
	var err error
	testwait.Until(t, "a renewal", func() bool {
		err = lease.Extend(t.Context(), time.Hour)
		return !errors.Is(err, core.ErrUnavailable)
	})
	must(t, err)
}

func TestLostReply(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		proxy := startProxy(t, db.socket)
		locks, other := db.at(proxy.socket).engine(), db.engine()

		proxy.loseReply("order:1")
		_, err := locks.Acquire(t.Context(), "order:1")
		wantInconclusive(t, err)
		if db.queryInt(`SELECT count(*) FROM latchkit_locks WHERE NOT `+isPadding) != 1 {
			t.Fatal("the statement did not run")
		}
		acquire(t, other, "order:1", core.WithWait(time.Minute)) // the grant is rolled back

		lease := acquire(t, locks, "order:2")
		proxy.loseReply("order:2")
		wantInconclusive(t, lease.Extend(t.Context(), time.Hour))
		proxy.loseReply("order:2")
		wantInconclusive(t, lease.Release(t.Context()))
		acquire(t, other, "order:2")

		lease = acquire(t, locks, "order:3")
		proxy.loseReply("order:3")
		wantInconclusive(t, lease.Complete(t.Context(), []byte("receipt"), time.Hour))
		must(t, locks.Close(t.Context())) // it waits for the repeated completion
		wantResult(t, other, "order:3", "receipt")
	})
}

func TestSilentServer(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		proxy := startProxy(t, db.socket)
		locks, newcomer, other := db.at(proxy.socket).engine(), db.at(proxy.socket).engine(), db.engine()
		held, finished := acquire(t, locks, "held"), acquire(t, locks, "finished")
		must(t, held.Extend(t.Context(), time.Hour))

		// Every call has to return while the server stays silent.
		proxy.setSilent(true)
		calls := []func() (*core.Lease, error){
			async(func() (*core.Lease, error) { return locks.Acquire(t.Context(), "abandoned") }),
			async(func() (*core.Lease, error) { return newcomer.Acquire(t.Context(), "never connected") }),
			async(func() (*core.Lease, error) { return nil, held.Extend(t.Context(), time.Hour) }),
			async(func() (*core.Lease, error) { return nil, finished.Complete(t.Context(), []byte("receipt"), time.Hour) }),
		}
		giveUp := time.AfterFunc(10*driver.TripLimit, func() { proxy.setSilent(false) })
		for _, wait := range calls {
			_, err := wait()
			wantInconclusive(t, err)
		}
		if !giveUp.Stop() {
			t.Fatal("a call waited for the server")
		}

		proxy.setSilent(false)
		awaitRenewal(t, held)
		refusal(t, other, "held")
		wantResult(t, other, "finished", "receipt")
		acquire(t, other, "abandoned", core.WithWait(time.Minute))
	})
}

// The cause of such an error is only in its text, so this test notices if pgx rewords it.
func TestDialTimeout_IsAnOutageWithPgx(t *testing.T) {
	t.Parallel()
	config, err := pgx.ParseConfig("sslmode=disable host=" + t.TempDir())
	must(t, err)
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
	}
	name := stdlib.RegisterConnConfig(config)
	defer stdlib.UnregisterConnConfig(name)

	backend := pglock.Backend("pgx", name)
	defer backend.Close()
	awaitOutage(t, backend)
}

// With its default sslmode pgx connects twice. A slow server uses up the time in the first attempt, so
// the second fails while it dials.
func TestSlowHandshake_IsNoOutageWithPgx(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0") // the system accepts connections, and nothing replies
	must(t, err)
	defer listener.Close()

	backend := pglock.Backend("pgx", "postgres://shop@"+listener.Addr().String()+"/shop?sslmode=prefer")
	defer backend.Close()
	_, err = backend.Acquire(t.Context(), newHold("k"))
	wantInconclusive(t, err)

	must(t, listener.Close())
	awaitOutage(t, backend)
}

func TestCrash(t *testing.T) {
	t.Parallel()
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			server := startPostgres(t)
			db := newDatabase(t, server, c)
			backend := db.backend()
			locks := newEngine(t, backend)
			held, finished, released := acquire(t, locks, "held"), acquire(t, locks, "finished"), acquire(t, locks, "released")
			must(t, released.Release(t.Context()))
			must(t, acquire(t, locks, "completed").Complete(t.Context(), []byte("before"), time.Hour))

			server.Kill()
			awaitOutage(t, backend)
			wantError(t, finished.Complete(t.Context(), []byte("during"), time.Hour), core.ErrUnavailable)
			wantResponse(t, post(newShop(locks, created), "/orders/1", "", ""), http.StatusServiceUnavailable, "")
			wantResponse(t, post(newShop(locks, created, ginlock.WithFailOpen()), "/orders/1", "", ""), http.StatusCreated, "")

			local := acquire(t, newEngine(t, fallback.Wrap(db.backend())), "local", core.WithWait(time.Minute))
			if !local.Degraded() {
				t.Error("the fallback's lease is not degraded")
			}

			must(t, server.Restart())
			other := db.engine()
			awaitRenewal(t, held)
			refusal(t, other, "held")
			wantResult(t, other, "completed", "before")
			wantResult(t, other, "finished", "during")
			if next := acquire(t, other, "released"); next.Fence() <= released.Fence() {
				t.Errorf("fencing token %d after %d", next.Fence(), released.Fence())
			}
			testwait.Until(t, "the fallback has stored its lease", func() bool {
				info, _ := other.Inspect(t.Context(), "local")
				return info.Held
			})

			// A server that is shutting down accepts the dial, and then rejects the client.
			db.with("").begin(`SELECT 1`)
			must(t, server.BeginShutdown())
			testwait.Until(t, "the shutdown counts as an outage", func() bool {
				newcomer := db.backend()
				defer newcomer.Close()
				_, err := newcomer.Acquire(t.Context(), newHold("held"))
				return driver.IsOutage(err) && strings.Contains(err.Error(), "shutting down")
			})
		})
	}
}

// Each statement waits for a concurrent change of its row. At the stricter levels it then fails.
func TestRaces_AtEveryIsolationLevel(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		for _, level := range []string{"read committed", "repeatable read", "serializable"} {
			backend := db.with("default_transaction_isolation='" + level + "'").backend()
			race := func(change string, call func() error) error {
				t.Helper()
				tx := db.begin(change)
				wait := async(func() (any, error) { return nil, call() })
				db.awaitBlocked(1)
				must(t, tx.Commit())
				_, err := wait()
				return err
			}

			h := newHold("k")
			var grant driver.Grant
			claim := func() (err error) { grant, err = backend.Acquire(t.Context(), h); return err }
			extend := func() error { _, err := backend.Extend(t.Context(), h); return err }
			release := func() error { _, err := backend.Release(t.Context(), h, driver.After{}); return err }
			const touch = `UPDATE latchkit_locks SET fence = fence`

			db.exec(`DELETE FROM latchkit_locks`)
			wantError(t, race(`INSERT INTO latchkit_locks VALUES ('k', '{"a": {"until": "2200-01-01T00:00:00Z"}}', 1, '', NULL, '2200-01-01')`, claim),
				core.ErrNotAcquired)

			// The claim began before this release, and has to count on from the token that it reports.
			db.exec(`UPDATE latchkit_locks SET expires = now()`)
			must(t, race(`UPDATE latchkit_locks SET holders = '{}', fence = 9000000000000000, expires = now() + interval '1 hour'`, claim))
			if grant.Fence != 9000000000000001 || !grant.Ahead {
				t.Errorf("%s: the grant is %+v, want the fence 9000000000000001 and Ahead", level, grant)
			}

			must(t, race(touch, extend))
			must(t, race(touch, release))
			must(t, claim())
			wantError(t, race(`UPDATE latchkit_locks SET holders = '{}'`, extend), core.ErrLost)
		}
	})
}
