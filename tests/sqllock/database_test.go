//go:build unix

package sqllock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	gormmysql "gorm.io/driver/mysql"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/sqllock"
)

// clients are the ways in which the tests reach each database.
var clients = map[string][]string{
	"postgres":  {"sql", "pgx", "gorm", "gorm-prepared"},
	"pgbouncer": {"sql", "pgx"},
	"mariadb":   {"sql", "gorm", "gorm-prepared"},
	"sqlite":    {"sql"},
}

// database is an empty database of one test.
type database struct {
	*sql.DB
	t       *testing.T
	engine  string
	dialect sqllock.Dialect
	driver  string
	server  *sqltest.Server // nil for SQLite
	dsn     func(socket string) string

	beginTx func(ctx context.Context, level sql.IsolationLevel) (*transaction, error)
}

// transaction is a transaction of any client.
type transaction struct {
	in       sqllock.Tx
	exec     func(query string) error
	scan     func(query string, dest any) error
	commit   func() error
	rollback func() error
}

// onEachClient runs test in parallel on every database, through every client.
func onEachClient(t *testing.T, test func(t *testing.T, db *database)) {
	t.Parallel()
	for _, engine := range databaseNames(t) {
		for _, client := range clients[engine] {
			t.Run(engine+"/"+client, func(t *testing.T) {
				t.Parallel()
				test(t, newDatabase(t, engine).withTables().withClient(client))
			})
		}
	}
}

// onEachEngine runs test in parallel on every database, through database/sql.
func onEachEngine(t *testing.T, test func(t *testing.T, db *database)) {
	t.Parallel()
	for _, engine := range databaseNames(t) {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			test(t, newDatabase(t, engine).withTables())
		})
	}
}

var databaseCount atomic.Int64

func newDatabase(t *testing.T, engine string) *database {
	t.Helper()
	if engine != "sqlite" {
		sqltest.Require(t, engine)
	}

	db := &database{t: t, engine: engine, dialect: sqllock.Postgres, driver: "pgx"}
	name := fmt.Sprintf("test%d", databaseCount.Add(1))
	postgresDSN := func(socket, settings string) string {
		return "user=postgres port=5432 sslmode=disable host=" + filepath.Dir(socket) + " " + settings
	}

	switch engine {
	case "postgres":
		db.server = requireServer(t, sqltest.SharedPostgres)
		db.dsn = func(socket string) string {
			return postgresDSN(socket, "dbname=postgres search_path="+name+" application_name="+name)
		}
		execAlone(t, "pgx", db.dsn(db.server.Socket()), "CREATE SCHEMA "+name)
	case "pgbouncer":
		// PgBouncer passes on neither search_path nor, before 1.21, prepared statements.
		db.server = requireServer(t, sqltest.SharedPgBouncer)
		db.dsn = func(socket string) string {
			return postgresDSN(socket, "default_query_exec_mode=exec dbname="+name+" application_name="+name)
		}
		execAlone(t, "pgx", postgresDSN(requireServer(t, sqltest.SharedPostgres).Socket(), "dbname=postgres"), "CREATE DATABASE "+name)
	case "mariadb":
		// clientFoundRows changes the count of affected rows, on which nothing may depend.
		db.server, db.dialect, db.driver = requireServer(t, sqltest.SharedMariaDB), sqllock.MySQL, "mysql"
		db.dsn = func(socket string) string { return "root@unix(" + socket + ")/" + name + "?clientFoundRows=true" }
		execAlone(t, "mysql", "root@unix("+db.server.Socket()+")/", "CREATE DATABASE "+name)
	case "sqlite":
		db.dialect, db.driver = sqllock.SQLite, "sqlite"
		file := filepath.Join(t.TempDir(), "test.db")
		db.dsn = func(string) string { return "file:" + file + "?_pragma=busy_timeout(60000)&_pragma=synchronous(off)" }
	}

	var err error
	db.DB, err = sql.Open(db.driver, db.directDSN())
	must(t, err)
	t.Cleanup(func() { db.Close() })
	db.SetMaxIdleConns(10)

	db.beginTx = func(ctx context.Context, level sql.IsolationLevel) (*transaction, error) {
		tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: level})
		if err != nil {
			return nil, err
		}
		return &transaction{
			in:       db.dialect.Tx(tx),
			exec:     func(query string) error { _, err := tx.Exec(query); return err },
			scan:     func(query string, dest any) error { return tx.QueryRow(query).Scan(dest) },
			commit:   tx.Commit,
			rollback: tx.Rollback,
		}, nil
	}
	return db
}

func execAlone(t *testing.T, driver, dsn, query string) {
	t.Helper()
	db, err := sql.Open(driver, dsn)
	must(t, err)
	defer db.Close()

	_, err = db.Exec(query)
	must(t, err)
}

func (db *database) directDSN() string {
	if db.server == nil {
		return db.dsn("")
	}
	return db.dsn(db.server.Socket())
}

// withTables creates sqllock's table, and those of the work that it protects.
func (db *database) withTables() *database {
	db.exec(db.dialect.Schema())
	db.exec(`CREATE TABLE charges (submission VARCHAR(100), receipt VARCHAR(100))`)
	db.exec(`CREATE TABLE orders (id INTEGER PRIMARY KEY, total INTEGER NOT NULL, fence BIGINT NOT NULL)`)
	return db
}

// withClient makes the transactions of begin use another client than database/sql.
func (db *database) withClient(client string) *database {
	switch client {
	case "pgx":
		db.usePgx()
	case "gorm":
		db.useGORM(&gorm.Config{Logger: logger.Discard})
	case "gorm-prepared":
		// With any other TTL, GORM's statement cache starts a goroutine that never exits.
		const noEviction = 10 * 365 * 24 * time.Hour
		db.useGORM(&gorm.Config{Logger: logger.Discard, PrepareStmt: true, PrepareStmtTTL: noEviction})
	}
	return db
}

func (db *database) usePgx() {
	config, err := pgxpool.ParseConfig(db.directDSN())
	must(db.t, err)
	config.MaxConns = 20
	if db.engine == "pgbouncer" {
		config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol
	}
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	must(db.t, err)
	db.t.Cleanup(pool.Close)

	db.beginTx = func(ctx context.Context, level sql.IsolationLevel) (*transaction, error) {
		var opts pgx.TxOptions
		if level != sql.LevelDefault {
			opts.IsoLevel = pgx.TxIsoLevel(strings.ToLower(level.String()))
		}
		tx, err := pool.BeginTx(ctx, opts)
		if err != nil {
			return nil, err
		}
		return &transaction{
			in:       sqllock.Pgx(tx),
			exec:     func(query string) error { _, err := tx.Exec(ctx, query); return err },
			scan:     func(query string, dest any) error { return tx.QueryRow(ctx, query).Scan(dest) },
			commit:   func() error { return tx.Commit(ctx) },
			rollback: func() error { return tx.Rollback(ctx) },
		}, nil
	}
}

func (db *database) openGORM(config *gorm.Config) *gorm.DB {
	dialector := gormpostgres.New(gormpostgres.Config{Conn: db.DB})
	if db.dialect == sqllock.MySQL {
		dialector = gormmysql.New(gormmysql.Config{Conn: db.DB})
	}
	orm, err := gorm.Open(dialector, config)
	must(db.t, err)
	return orm
}

func (db *database) useGORM(config *gorm.Config) {
	orm := db.openGORM(config)
	db.beginTx = func(ctx context.Context, level sql.IsolationLevel) (*transaction, error) {
		tx := orm.WithContext(ctx).Begin(&sql.TxOptions{Isolation: level})
		if tx.Error != nil {
			return nil, tx.Error
		}
		return &transaction{
			in:       db.dialect.Tx(tx.Statement.ConnPool.(gorm.Tx)),
			exec:     func(query string) error { return tx.Exec(query).Error },
			scan:     func(query string, dest any) error { return tx.Raw(query).Scan(dest).Error },
			commit:   func() error { return tx.Commit().Error },
			rollback: func() error { return tx.Rollback().Error },
		}, nil
	}
}

func (db *database) begin() *transaction { return db.beginAt(sql.LevelDefault) }

// beginAt starts a transaction that is rolled back at the end of the test if it is still open.
func (db *database) beginAt(level sql.IsolationLevel) *transaction {
	db.t.Helper()
	tx, err := db.beginTx(context.Background(), level)
	must(db.t, err)
	db.t.Cleanup(func() { tx.rollback() })
	return tx
}

func (db *database) isolationLevels() []sql.IsolationLevel {
	if db.dialect == sqllock.SQLite {
		return []sql.IsolationLevel{sql.LevelDefault}
	}
	return []sql.IsolationLevel{sql.LevelReadUncommitted, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable}
}

func (db *database) exec(query string, args ...any) {
	db.t.Helper()
	_, err := db.Exec(rebind(db.dialect, query), args...)
	must(db.t, err)
}

func (db *database) queryInt(query string, args ...any) (n int) {
	db.t.Helper()
	must(db.t, db.QueryRow(rebind(db.dialect, query), args...).Scan(&n))
	return n
}

func (db *database) wantRows(table string, want int) {
	db.t.Helper()
	if got := db.queryInt("SELECT count(*) FROM " + table); got != want {
		db.t.Errorf("table %s has %d rows, want %d", table, got, want)
	}
}

// waitUntilBlocked returns when a statement of this test waits for a row of sqllock's table. SQLite
// cannot report that, so there it returns when a second transaction has begun.
func (db *database) waitUntilBlocked() {
	db.t.Helper()
	testwait.Until(db.t, "a blocked statement", func() bool { return db.isBlocked("INSERT") })
}

// isBlocked is the condition of waitUntilBlocked. MariaDB does not show whether a statement waits, so
// there it reports whether one that begins with prefix is running.
func (db *database) isBlocked(prefix string) bool {
	db.t.Helper()
	switch db.dialect {
	case sqllock.Postgres:
		return db.queryInt(`SELECT count(*) FROM pg_stat_activity
			WHERE wait_event_type = 'Lock' AND application_name = current_setting('application_name')`) > 0
	case sqllock.MySQL:
		return db.queryInt(`SELECT count(*) FROM information_schema.processlist WHERE db = DATABASE() AND info LIKE ?`, prefix+"%") > 0
	default:
		return db.Stats().InUse > 1
	}
}

// skipSQLite skips a test that needs two writing transactions at once.
func (db *database) skipSQLite() {
	if db.dialect == sqllock.SQLite {
		db.t.Skip("SQLite has one writer at a time")
	}
}

// rebind numbers the placeholders of query for PostgreSQL.
func rebind(dialect sqllock.Dialect, query string) string {
	for n := 1; dialect == sqllock.Postgres && strings.Contains(query, "?"); n++ {
		query = strings.Replace(query, "?", fmt.Sprintf("$%d", n), 1)
	}
	return query
}

// isSerializationFailure reports whether the driver's error asks for the transaction to be repeated.
func isSerializationFailure(err error) bool {
	var postgresErr *pgconn.PgError
	if errors.As(err, &postgresErr) {
		return postgresErr.Code == "40001"
	}
	var mysqlErr *mysql.MySQLError
	const deadlock, recordChanged = 1213, 1020
	return errors.As(err, &mysqlErr) && (mysqlErr.Number == deadlock || mysqlErr.Number == recordChanged)
}
