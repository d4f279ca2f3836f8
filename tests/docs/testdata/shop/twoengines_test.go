package shop

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/otellock"
	"github.com/latchkit/latchkit/pglock"
	"github.com/latchkit/latchkit/sqllock"
)

// These tests run the advice of "An engine for jobs" in jobs.md.

// twoEngines are the engines of production.md, in one process.
type twoEngines struct {
	requests, jobs *core.Locks

	// The backend's server is down between calls of these two.
	stopBackend, restartBackend func()
}

func startRedisBackend(t *testing.T) (backend core.Backend, stop, restart func()) {
	server := redistest.Start(t, redistest.WithPersistence())
	return core.Redis(server.Client()), server.Stop, server.Restart
}

// startPostgresBackend starts a server only for the locks, so that the data outlives its outage.
func startPostgresBackend(t *testing.T) (backend core.Backend, stop, restart func()) {
	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	wantError(t, err, nil)
	t.Cleanup(server.Stop)

	url := "postgres://postgres@/postgres?port=5432&host=" + filepath.Dir(server.Socket())
	owner, err := sql.Open("pgx", url)
	wantError(t, err, nil)
	defer owner.Close()
	_, err = owner.ExecContext(t.Context(), pglock.Schema())
	wantError(t, err, nil)

	return pglock.Backend("pgx", url), server.Kill, func() { wantError(t, server.Restart(), nil) }
}

// withTwoEngines runs test on each backend. The blocks of jobs.md get the engine for jobs as locks.
func withTwoEngines(t *testing.T, test func(*testing.T, twoEngines)) {
	for name, start := range map[string]func(*testing.T) (core.Backend, func(), func()){
		"Redis":      startRedisBackend,
		"PostgreSQL": startPostgresBackend,
	} {
		t.Run(name, func(t *testing.T) {
			backend, stop, restart := start(t)
			tracer := otellock.New()
			run := func() error {
				//docs:part docs/production.md withFallback :=
				usePods(t, pods{jobLocks, locks})
				test(t, twoEngines{locks, jobLocks, stop, restart})
				return nil
			}
			wantError(t, run(), nil)
		})
	}
}

// serve returns a router whose route calls handle under the lock of its account.
func (e twoEngines) serve(handle func(ctx context.Context) error) http.Handler {
	r := gin.New()
	r.POST("/accounts/:account", ginlock.ByParam("account", ginlock.WithLocker(e.requests)), func(c *gin.Context) {
		if err := handle(c.Request.Context()); err != nil {
			c.String(http.StatusInternalServerError, err.Error())
			return
		}
		c.Status(http.StatusCreated)
	})
	return r
}

func TestTwoEngines_MethodGetsTheCallersEngine(t *testing.T) {
	withTwoEngines(t, func(t *testing.T, e twoEngines) {
		done := 0

		// method is what both jobs and requests call.
		method := func(engine *core.Locks) func(context.Context) error {
			return func(ctx context.Context) error {
				return core.Do(ctx, engine, "account:7", func(context.Context) error { done++; return nil })
			}
		}

		work = method(e.jobs)
		wantError(t, handleTask(t.Context(), "7"), nil)
		wantEqual(t, "runs of a task that passes its engine", done, 1)
		wantEqual(t, "a request that passes its engine", send(t.Context(), e.serve(method(e.requests)), "/accounts/7", "").Code, http.StatusCreated)
		wantEqual(t, "runs after that request", done, 2)

		done = 0
		work = method(e.requests)
		wantError(t, handleTask(t.Context(), "7"), errLater)
		wantEqual(t, "runs of a task that passes the other engine", done, 0)
		refusal := send(t.Context(), e.serve(method(e.jobs)), "/accounts/7", "")
		wantEqual(t, "a request that passes the other engine", refusal.Code, http.StatusInternalServerError)
		wantEqual(t, "runs after that request", done, 0)
	})
}

// A fenceFunc is sqllock.Fence, sqllock.FenceAllowDegraded or noFence.
type fenceFunc func(context.Context, sqllock.Tx, *core.Lease) error

func noFence(context.Context, sqllock.Tx, *core.Lease) error { return nil }

// deposit adds a cent to an account in one transaction. It calls afterRead between its read and its write.
func deposit(ctx context.Context, fence fenceFunc, account int, afterRead func()) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	lease, _ := core.FromContext(ctx)
	if err := fence(ctx, sqllock.Postgres.Tx(tx), lease); err != nil {
		return err
	}

	var cents int64
	if err := tx.QueryRowContext(ctx, `SELECT cents FROM accounts WHERE id = $1`, account).Scan(&cents); err != nil {
		return err
	}
	afterRead()
	if _, err := tx.ExecContext(ctx, `UPDATE accounts SET cents = $2 WHERE id = $1`, account, cents+1); err != nil {
		return err
	}
	return tx.Commit()
}

// A writer makes one deposit.
type writer func(afterRead func()) error

// interleave starts second between the read and the write of first. first goes on once second has
// committed, or waits for a row.
func interleave(t *testing.T, first, second writer) {
	t.Helper()
	secondResult := make(chan error, 1)
	wantError(t, first(func() {
		go func() { secondResult <- second(func() {}) }()
		testwait.Until(t, "the second writer to commit or to wait", func() bool {
			return len(secondResult) == 1 || queryNumber(t, `SELECT count(*) FROM pg_locks WHERE NOT granted`) > 0
		})
	}), nil)
	wantError(t, <-secondResult, nil)
}

// Jobs hold their accounts when the backend stops, and requests then get local locks on the same keys.
func TestTwoEngines_FencingBothLosesNoUpdate(t *testing.T) {
	cases := []struct {
		name              string
		job, request      fenceFunc
		requestReadsFirst bool
		wantCents         int64 // after two deposits
	}{
		{"Fence in a job that reads first", sqllock.Fence, sqllock.FenceAllowDegraded, false, 2},
		{"Fence in a job that reads second", sqllock.Fence, sqllock.FenceAllowDegraded, true, 2},
		{"FenceAllowDegraded in a job that reads first", sqllock.FenceAllowDegraded, sqllock.FenceAllowDegraded, false, 2},
		{"FenceAllowDegraded in a job that reads second", sqllock.FenceAllowDegraded, sqllock.FenceAllowDegraded, true, 2},

		// This is why the page says "both".
		{"a fence only in a job that reads first", sqllock.Fence, noFence, false, 1},
		{"a fence only in a job that reads second", sqllock.Fence, noFence, true, 1},
		{"a fence only in a request that reads first", noFence, sqllock.FenceAllowDegraded, true, 1},
		{"a fence only in a request that reads second", noFence, sqllock.FenceAllowDegraded, false, 1},
	}

	withTwoEngines(t, func(t *testing.T, e twoEngines) {
		db, _ = startPaymentsDatabase(t)

		// Each case has an account of its own, so that one outage serves all.
		const firstAccount = 100
		var jobs []*core.Lease
		for i := range cases {
			_, err := db.ExecContext(t.Context(), `INSERT INTO accounts VALUES ($1, 0)`, firstAccount+i)
			wantError(t, err, nil)
			lease, err := e.jobs.Acquire(t.Context(), fmt.Sprint("account:", firstAccount+i), core.WithTTL(time.Hour))
			wantError(t, err, nil)
			defer lease.Release(t.Context())
			jobs = append(jobs, lease)
		}

		endOutage := e.beginOutage(t)
		defer endOutage()

		for i, c := range cases {
			t.Run(c.name, func(t *testing.T) {
				account := firstAccount + i
				job := func(afterRead func()) error { return deposit(jobs[i].Context(), c.job, account, afterRead) }
				request := func(afterRead func()) error {
					router := e.serve(func(ctx context.Context) error { return deposit(ctx, c.request, account, afterRead) })
					if resp := send(t.Context(), router, fmt.Sprint("/accounts/", account), ""); resp.Code != http.StatusCreated {
						return fmt.Errorf("the request got %d %q, want 201", resp.Code, resp.Body)
					}
					return nil
				}

				if c.requestReadsFirst {
					interleave(t, request, job)
				} else {
					interleave(t, job, request)
				}
				wantEqual(t, "cents", queryNumber(t, fmt.Sprint(`SELECT cents FROM accounts WHERE id = `, account)), c.wantCents)
			})
		}
	})
}

// beginOutage stops the backend, and returns when requests get local locks. end returns when both
// engines use the backend again.
func (e twoEngines) beginOutage(t *testing.T) (end func()) {
	canLock := func(engine *core.Locks) bool {
		return core.Do(t.Context(), engine, "traffic:"+rand.Text(), func(context.Context) error { return nil }) == nil
	}
	hasBreaker := func(state string) bool {
		return slices.ContainsFunc(e.requests.Breakers(), func(b core.Breaker) bool { return b.State == state })
	}

	e.stopBackend()
	testwait.Until(t, "the breaker to open", func() bool { return canLock(e.requests) && hasBreaker("open") })
	return func() {
		e.restartBackend()
		testwait.Until(t, "the backend to be back", func() bool { return hasBreaker("closed") && canLock(e.jobs) })
	}
}
