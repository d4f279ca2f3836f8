//go:build unix

package main

import (
	"database/sql"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

// The first run creates the table. The second finds it, and must not be rejected by the first one's
// cooldowns.
func TestRun_Postgres(t *testing.T) {
	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Stop()
	dsn := "user=postgres port=5432 host=" + filepath.Dir(server.Socket())

	for range 2 {
		redistest.RetryIfStarved(t, func(t testing.TB) { checkOutput(t, "", dsn) })
	}

	db, err := sql.Open("pgx", dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var responses int
	err = db.QueryRow(`SELECT count(*) FROM latchkit_locks WHERE key LIKE 'quickstart:%' AND result LIKE 'HTTP 201%'`).Scan(&responses)
	if err != nil || responses < 2 {
		t.Errorf("the table has %d stored responses, want one for each run: %v", responses, err)
	}
}

func TestStart_BadFlags(t *testing.T) {
	noServer := "user=shop password=hunter2 host=" + t.TempDir()
	for _, c := range []struct{ name, redisAddr, dsn, want string }{
		{"BothServers", "unused", noServer, "-redis and -postgres: give only one"},
		{"MalformedDSN", "", noServer + " port=none", "invalid port"},
		{"NoServer", "", noServer, "failed to connect"},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := start(t.Context(), io.Discard, c.redisAddr, c.dsn)
			if err == nil || !strings.Contains(err.Error(), "-postgres: ") || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got error %v, want one with the flag and %q", err, c.want)
			}
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("the error shows the password: %v", err)
			}
		})
	}
}
