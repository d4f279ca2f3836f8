//go:build unix

package sqltest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// PostgresSocketName is the file in a folder to which PostgreSQL clients connect by default.
const PostgresSocketName = ".s.PGSQL.5432"

// PostgresPasswordUser is the only role whose password a PostgreSQL checks. A test creates it.
const PostgresPasswordUser = "guarded"

const postgresAuthentication = `local all ` + PostgresPasswordUser + ` scram-sha-256
local all all trust
local replication all trust
host all all 127.0.0.1/32 trust
`

// PostgresOptions are the settings that benchmarks need. The zero value suits tests.
type PostgresOptions struct {
	// Fsync makes commits wait for the disk. Without it they still survive [Server.Crash].
	Fsync bool
	// Port makes the server listen on this TCP port of 127.0.0.1 too.
	Port int
}

// StartPostgres starts an empty PostgreSQL. The user postgres needs no password.
func StartPostgres(opts PostgresOptions) (*Server, error) { return startPostgres(opts) }

func startPostgres(opts PostgresOptions, settings ...string) (*Server, error) {
	s, programs, err := newPostgres(opts, settings)
	if err != nil {
		return nil, err
	}
	s.readyLine = "ready to accept connections"

	err = s.run(filepath.Join(programs, "initdb"), "-D", s.postgresData(), "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync")
	if err == nil {
		err = os.WriteFile(filepath.Join(s.postgresData(), "pg_hba.conf"), []byte(postgresAuthentication), 0o600)
	}
	return s.firstStart(err)
}

// StartPostgresStandby starts a read-only copy of primary, which must have no TCP port. It is
// asynchronous until the primary sets synchronous_standby_names, and [Server.Promote] promotes it.
func StartPostgresStandby(primary *Server) (*Server, error) { return startPostgresStandby(primary) }

func startPostgresStandby(primary *Server, settings ...string) (*Server, error) {
	s, programs, err := newPostgres(PostgresOptions{}, settings)
	if err != nil {
		return nil, err
	}
	s.readyLine = "ready to accept read"

	return s.firstStart(s.run(filepath.Join(programs, "pg_basebackup"), "-D", s.postgresData(), "-h", primary.dir, "-U", "postgres",
		"--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest"))
}

// Promote turns a PostgreSQL standby into a primary, and returns once it accepts writes.
//
// SELECT pg_promote() will not do, because it holds a snapshot while the standby replays the rest of
// its log. If that removes old row versions, the server cancels the query (SQLSTATE 40001).
func (s *Server) Promote() error {
	return s.run(filepath.Join(filepath.Dir(s.argv[0]), "pg_ctl"), "promote", "--wait", "-D", s.postgresData())
}

// newPostgres returns a PostgreSQL that has no data yet, and the folder of its programs. Each
// setting has the form name=value.
func newPostgres(opts PostgresOptions, settings []string) (s *Server, programs string, err error) {
	initdb, err := findProgram("initdb",
		"/usr/lib/postgresql/*/bin", "/opt/homebrew/opt/postgresql*/bin", "/usr/local/opt/postgresql*/bin")
	if err != nil {
		return nil, "", err
	}
	if s, err = newServer(); err != nil {
		return nil, "", err
	}

	port, listen := "5432", ""
	if opts.Port != 0 {
		port, listen = strconv.Itoa(opts.Port), "127.0.0.1"
	}
	programs = filepath.Dir(initdb)
	s.socket = filepath.Join(s.dir, ".s.PGSQL."+port)
	s.crashSignal = syscall.SIGQUIT // unlike SIGKILL, it also ends the backends and frees shared memory
	s.argv = []string{
		filepath.Join(programs, "postgres"), "-D", s.postgresData(), "-k", s.dir, "-p", port,
		"-c", "listen_addresses=" + listen, "-c", "fsync=" + strconv.FormatBool(opts.Fsync),
		"-c", "max_connections=200", "-c", "jit=off",
	}
	for _, setting := range settings {
		s.argv = append(s.argv, "-c", setting)
	}
	return s, programs, nil
}

// RestorePostgresSchema dumps a schema of the database postgres with pg_dump, and replaces it by the
// dump with pg_restore.
func (s *Server) RestorePostgresSchema(schema string) error {
	programs, dump := filepath.Dir(s.argv[0]), filepath.Join(s.dir, schema+".dump")
	connection := "--dbname=host=" + s.dir + " user=postgres dbname=postgres"

	if err := s.run(filepath.Join(programs, "pg_dump"), connection, "--schema", schema, "--format=custom", "--no-sync", "--file", dump); err != nil {
		return err
	}
	return s.run(filepath.Join(programs, "pg_restore"), connection, "--clean", "--exit-on-error", dump)
}

// psql runs query at a socket with the psql that belongs to this PostgreSQL, and returns the rows.
func (s *Server) psql(socket, query string) (string, error) {
	program := filepath.Join(filepath.Dir(s.argv[0]), "psql")
	out, err := s.command(program, "-XAtq", "-h", filepath.Dir(socket), "-U", "postgres", "-c", query).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("psql: %s: %w:\n%s", query, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func (s *Server) postgresData() string { return filepath.Join(s.dir, "data") }

// StartPgBouncer starts a PgBouncer in transaction mode in front of every database of postgres,
// which must have no TCP port.
func StartPgBouncer(postgres *Server) (*Server, error) {
	program, err := findProgram("pgbouncer", "/usr/sbin")
	if err != nil {
		return nil, err
	}
	s, err := newServer()
	if err != nil {
		return nil, err
	}

	config := filepath.Join(s.dir, "pgbouncer.ini")
	s.socket = filepath.Join(s.dir, PostgresSocketName)
	s.readyLine = "process up"
	s.crashSignal = syscall.SIGKILL
	s.argv = []string{program, config}

	return s.firstStart(os.WriteFile(config, fmt.Appendf(nil, `[databases]
* = host=%s user=postgres

[pgbouncer]
unix_socket_dir = %s
listen_port = 5432
auth_type = any
pool_mode = transaction
max_client_conn = 500
server_login_retry = 0.1
server_round_robin = 1
log_connections = 0
log_disconnections = 0
`, postgres.dir, s.dir), 0o644))
}

// StartMariaDB starts an empty MariaDB. Any user may connect without a password.
func StartMariaDB() (*Server, error) {
	program, err := findProgram("mariadbd", "/usr/sbin")
	if err != nil {
		return nil, err
	}
	s, err := newServer()
	if err != nil {
		return nil, err
	}

	s.socket = filepath.Join(s.dir, "mariadb.sock")
	s.readyLine = "ready for connections"
	s.crashSignal = syscall.SIGKILL
	s.argv = []string{
		program, "--no-defaults", "--datadir=" + s.dir, "--socket=" + s.socket, "--skip-networking",
		"--skip-grant-tables", // so that it needs no system tables
		"--innodb-flush-log-at-trx-commit=2", "--innodb-log-file-size=48M", "--max-allowed-packet=64M",
	}

	// A new InnoDB cannot recover from a crash until it has been shut down cleanly once.
	return s.firstStart(s.run(slices.Concat(s.argv, []string{"--bootstrap"})...))
}
