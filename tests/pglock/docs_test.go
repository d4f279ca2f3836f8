//go:build unix

package pglock_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/pglock"
)

const page = "../../docs/postgres.md"

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// pageBlocks returns the page's blocks in a language, and checks that there are n of them.
func pageBlocks(t *testing.T, language string, n int) []string {
	t.Helper()
	return blocksOf(t, page, language, n)
}

// blocksOf is like pageBlocks for any page.
func blocksOf(t *testing.T, path, language string, n int) (blocks []string) {
	t.Helper()
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(readFile(t, path), -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) != n {
		t.Fatalf("%s has %d %s blocks, and the test runs %d", path, len(blocks), language, n)
	}
	return blocks
}

func newLocks(ctx context.Context, db *sql.DB, dsn string) (*core.Locks, error) {
	if _, err := db.ExecContext(ctx, pglock.Schema()); err != nil {
		return nil, err
	}
	return core.New(pglock.Backend("pgx", dsn), core.WithPrefix("shop:lock:"))
}

func newLocksBesidePool(pool *pgxpool.Pool) (*core.Locks, error) {
	config := pool.Config().ConnConfig // a copy
	config.Tracer = nil                // a tracer would log owner tokens and stored responses
	return core.New(pglock.Backend("pgx", stdlib.RegisterConnConfig(config)), core.WithPrefix("shop:lock:"))
}

// connectorDriver opens every connection through one connector, and ignores the string.
type connectorDriver struct{ driver.Connector }

func (d connectorDriver) OpenConnector(string) (driver.Connector, error) { return d.Connector, nil }
func (d connectorDriver) Open(string) (driver.Conn, error)               { return d.Connect(context.Background()) }

// Call it once, because a name can be registered only once.
func newLocksWithCredentials(config pgx.ConnConfig, current func(context.Context) (user, password string, err error)) (*core.Locks, error) {
	fetch := stdlib.OptionBeforeConnect(func(ctx context.Context, c *pgx.ConnConfig) (err error) {
		if c.User, c.Password, err = current(ctx); err != nil {
			return errors.New("fetch the credentials: " + err.Error()) // not wrapped, or its failed dial would count as an outage
		}
		return nil
	})
	dropOldRole := stdlib.OptionResetSession(func(ctx context.Context, conn *pgx.Conn) error {
		if user, _, err := current(ctx); err == nil && user != conn.Config().User {
			return driver.ErrBadConn // database/sql opens another connection
		}
		return nil
	})

	config.Tracer = nil // a tracer would log owner tokens and stored responses
	sql.Register("locks", connectorDriver{stdlib.GetConnector(config, fetch, dropOldRole)})
	return core.New(pglock.Backend("locks", config.ConnString()), core.WithPrefix("shop:lock:"))
}

func TestPage_Go(t *testing.T) {
	for _, block := range pageBlocks(t, "go", 3) {
		if !strings.Contains(readFile(t, "docs_test.go"), block) {
			t.Fatalf("the page has a block that this file lacks:\n%s", block)
		}
	}

	onEachDriver(t, func(t *testing.T, db *database) {
		db.exec(`DROP TABLE latchkit_locks`)
		locks, err := newLocks(t.Context(), db.DB, db.dsn())
		must(t, err)
		defer locks.Close(t.Context())

		lease := acquire(t, locks, "k")
		defer lease.Release(t.Context())
		refusal(t, db.engine(core.WithPrefix("shop:lock:")), "k")
	})
}

func TestPage_PoolConfiguredInCode(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		config, err := pgxpool.ParseConfig("sslmode=disable pool_max_conns=1")
		must(t, err)
		inCode := config.ConnConfig
		inCode.Host, inCode.Port, inCode.User, inCode.Database = filepath.Dir(db.socket), 5432, "postgres", "postgres"
		inCode.RuntimeParams["search_path"] = db.name
		pool, err := pgxpool.NewWithConfig(t.Context(), config)
		must(t, err)
		defer pool.Close()
		busy, err := pool.Acquire(t.Context()) // the locks do not need the pool's connections
		must(t, err)
		defer busy.Release()

		locks, err := newLocksBesidePool(pool)
		must(t, err)
		defer locks.Close(t.Context())
		defer acquire(t, locks, "k").Release(t.Context())
		refusal(t, db.engine(core.WithPrefix("shop:lock:")), "k")
	})
}

func TestPage_PasswordThatExpires(t *testing.T) {
	if slices.Contains(sql.Drivers(), "locks") {
		t.Skip("the page's driver can be registered only once in a process")
	}
	t.Parallel()
	db := newDatabase(t, startPostgres(t), clients[0])
	config, err := pgx.ParseConfig(db.dsn())
	must(t, err)

	type credentials struct{ user, password string }
	var current atomic.Pointer[credentials]
	locks, err := newLocksWithCredentials(*config, func(ctx context.Context) (string, string, error) {
		labelWorker(ctx, t)
		if c := current.Load(); c != nil {
			return c.user, c.password, nil
		}
		return "", "", &net.OpError{Op: "dial", Err: errors.New("the vault is down")}
	})
	must(t, err)
	defer locks.Close(t.Context())

	_, err = locks.Acquire(t.Context(), "k")
	wantInconclusive(t, err)

	// The password of one role changes.
	const user = sqltest.PostgresPasswordUser
	db.issueRole(user)
	for _, password := range []string{"first", "second"} {
		current.Store(&credentials{user, password})
		awaitWorkers(t)
		db.exec("ALTER ROLE " + user + " PASSWORD '" + password + "'")
		db.exec(`SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = $1`, user)
		must(t, acquire(t, locks, password, core.WithWait(time.Minute)).Release(t.Context()))
	}

	// The role is replaced while its connections are open.
	leader := acquire(t, locks, "leader")
	defer leader.Release(t.Context())
	for _, next := range []string{"second_role", "third_role"} {
		db.issueRole(next)
		old := current.Swap(&credentials{user: next}).user
		awaitWorkers(t)
		db.revokeRole(old)

		inParallel(t, 8, func(i int) error {
			return core.Do(t.Context(), locks, fmt.Sprint("order:", i), func(context.Context) error { return nil })
		})
		must(t, leader.Extend(t.Context(), time.Minute))
	}

	// Open connections outlast a failure to fetch the credentials.
	awaitWorkers(t)
	current.Store(nil)
	must(t, leader.Extend(t.Context(), time.Minute))
}

// labelWorker marks the calling goroutine, so that awaitWorkers can tell it from those of other tests.
func labelWorker(ctx context.Context, t *testing.T) {
	pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels("worker", t.Name())))
}

// awaitWorkers waits until the marked goroutines of pglock have ended, which leaves their connections
// open and idle. It stands for the minute for which the page keeps old credentials valid.
//
// A worker can still be connecting after another has served its call. It would then serve later calls
// with the credentials that it has already fetched.
func awaitWorkers(t *testing.T) {
	t.Helper()
	isWorker := func(stack string) bool {
		return strings.Contains(stack, fmt.Sprintf(`"worker":%q`, t.Name())) && strings.Contains(stack, "latchkit/pglock.")
	}
	testwait.Until(t, "the end of the backend's workers", func() bool {
		var stacks strings.Builder
		must(t, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		return !slices.ContainsFunc(strings.Split(stacks.String(), "\n\n"), isWorker)
	})
}

// issueRole creates a role that may use the table.
func (db *database) issueRole(role string) {
	db.t.Helper()
	db.exec(fmt.Sprintf(`CREATE ROLE %[1]s LOGIN; GRANT USAGE ON SCHEMA %[2]s TO %[1]s;
		GRANT SELECT, INSERT, UPDATE, DELETE ON latchkit_locks TO %[1]s`, role, db.name))
}

// revokeRole drops a role and leaves its sessions open, as Vault does.
func (db *database) revokeRole(role string) {
	db.t.Helper()
	db.exec(fmt.Sprintf(`DROP OWNED BY %[1]s; DROP ROLE %[1]s`, role))
}

func TestPage_KeepsResponsesOutOfTheServersLog(t *testing.T) {
	advice := regexp.MustCompile("ALTER ROLE shop [^`]+").FindString(readFile(t, page))

	onEachDriver(t, func(t *testing.T, db *database) {
		role := db.name
		db.issueRole(role)
		db.exec("ALTER ROLE " + role + " SET log_min_duration_statement = 0") // every statement counts as slow

		// Each call has a new engine, and so new connections.
		isLogged := func(key string) bool {
			response := []byte("receipt of " + role + " for " + key)
			must(t, acquire(t, db.with("user="+role).engine(), key).Complete(t.Context(), response, time.Hour))
			log := readFile(t, filepath.Join(filepath.Dir(db.socket), "server.log"))
			return strings.Contains(log, hex.EncodeToString(response))
		}

		if !isLogged("order:42") {
			t.Error("without the page's setting, the server's log lacks the response")
		}
		db.exec(strings.Replace(advice, "shop", role, 1))
		if isLogged("order:43") {
			t.Errorf("after %q, the server's log has the response", advice)
		}
	})
}

func TestPage_SQL(t *testing.T) {
	blocks := pageBlocks(t, "sql", 5)
	create, grant, list, free := blocks[0], blocks[1], blocks[2], blocks[3]

	onEachDriver(t, func(t *testing.T, db *database) {
		db.recreateTable(create)
		role := db.newRole()
		db.exec(strings.Replace(grant, "TO shop", "TO "+role, 1))
		db.exec(`INSERT INTO latchkit_locks VALUES ('old', '{}', 1, NULL, NULL, '2001-01-01')`)
		db.exec(`INSERT INTO latchkit_locks VALUES ('shop:lock:order:42:expired', jsonb_build_object('owner', jsonb_build_object('until', now())), 1, NULL, NULL, now())`)

		locks := db.with("user="+role).engine(core.WithPrefix("shop:lock:"), core.WithLabel("web-1"))
		held := acquire(t, locks, "order:42")
		must(t, acquire(t, locks, "order:42:paid").Complete(t.Context(), []byte("receipt"), time.Hour))
		must(t, acquire(t, locks, "order:42:released").Release(t.Context()))
		must(t, acquire(t, locks, "order:43").Complete(t.Context(), nil, time.Hour))
		testwait.Until(t, "the sweep", func() bool { return db.queryInt(`SELECT count(*) FROM latchkit_locks WHERE key = 'old'`) == 0 })

		got := db.queryText(`SELECT string_agg(concat_ws(' ', key, completed, label, since IS NOT NULL, remaining > '50 minutes'), ', ')
			FROM (` + strings.TrimRight(list, ";\n") + `) AS listed`)
		if want := "shop:lock:order:42 f web-1 t t, shop:lock:order:42:paid t web-1 t t"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}

		db.exec(free)
		wantError(t, held.Extend(t.Context(), time.Hour), core.ErrLost)
		if next := acquire(t, db.engine(core.WithPrefix("shop:lock:")), "order:42"); next.Fence() <= held.Fence() {
			t.Errorf("fencing token %d after %d", next.Fence(), held.Fence())
		}
	})
}

// The query finds each kind of statement, although PostgreSQL shows only the first 1,024 bytes of it.
func TestPage_SlowStatements(t *testing.T) {
	sessions := strings.TrimRight(pageBlocks(t, "sql", 5)[4], ";\n")
	for name, call := range map[string]func(context.Context, *core.Locks, *core.Lease){
		"Acquire":  func(ctx context.Context, locks *core.Locks, _ *core.Lease) { locks.Acquire(ctx, "other") },
		"Extend":   func(ctx context.Context, _ *core.Locks, lease *core.Lease) { lease.Extend(ctx, time.Hour) },
		"Complete": func(ctx context.Context, _ *core.Locks, lease *core.Lease) { lease.Complete(ctx, nil, time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			onEachDriver(t, func(t *testing.T, db *database) {
				locks := db.engine()
				lease := acquire(t, locks, "k")
				defer lease.Release(t.Context())
				must(t, acquire(t, locks, "other").Release(t.Context()))
				blocker := db.begin(`SELECT FROM latchkit_locks FOR UPDATE`)
				defer blocker.Rollback()
				var blockerPID int
				must(t, blocker.QueryRow(`SELECT pg_backend_pid()`).Scan(&blockerPID))

				go call(t.Context(), locks, lease)
				testwait.Until(t, "a session that waits for the blocker", func() bool {
					return db.queryInt(`SELECT count(*) FROM (`+sessions+`) s WHERE wait_event_type = 'Lock' AND $1 = ANY (blocked_by)`, blockerPID) > 0
				})
			})
		})
	}
}

func TestPage_ConnectionString(t *testing.T) {
	settings := []string{"default_transaction_isolation=read%20committed", "connect_timeout=1"}
	for _, setting := range append(settings, "search_path=locks", clients[0].forPgBouncer, clients[1].forPgBouncer) {
		if !strings.Contains(readFile(t, page), "`"+setting+"`") {
			t.Errorf("the page does not name %s", setting)
		}
	}

	onEachDriver(t, func(t *testing.T, db *database) {
		role := db.newRole()
		db.exec("ALTER ROLE " + role + " SET default_transaction_isolation = serializable")
		pool, err := sql.Open(db.client.driver,
			"postgres://"+role+"@/postgres?sslmode=disable&host="+filepath.Dir(db.socket)+"&"+strings.Join(settings, "&"))
		must(t, err)
		defer pool.Close()

		var level string
		testwait.Until(t, "a connection within its timeout", func() bool { return pool.QueryRow(`SHOW transaction_isolation`).Scan(&level) == nil })
		if level != "read committed" {
			t.Errorf("the isolation level is %q, want read committed", level)
		}
	})
}
