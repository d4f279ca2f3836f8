//go:build unix

package compat

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

// TestSideBySide_SQL runs a process of a release and one of the working tree on one database, whose
// table the release has created. Each has a Redis of its own, so all they share is that table.
func TestSideBySide_SQL(t *testing.T) {
	t.Parallel()

	files := []string{"main.go", "sql.go", "sqlite.go"}
	newBinary := buildPeer(t, repository(t), files...)

	forEachRelease(t, sideBySide(sqlReleases), func(t *testing.T, releaseDir string) {
		oldBinary := buildPeer(t, releaseDir, files...)

		for name, startDatabase := range map[string]func(*testing.T) request{"postgres": startPostgres, "sqlite": startSQLite} {
			t.Run(name, func(t *testing.T) {
				open := startDatabase(t)
				older := startPeer(t, oldBinary, "old", "redis", startDeployment(t, "redis").addrs)
				newer := startPeer(t, newBinary, "new", "redis", startDeployment(t, "redis").addrs)
				older.want(t, "ok", "sql-open", open)
				newer.want(t, "ok", "sql-open", open)

				t.Run("Record/old_then_new", func(t *testing.T) { testSQLRecord(t, older, newer, "submission1") })
				t.Run("Record/new_then_old", func(t *testing.T) { testSQLRecord(t, newer, older, "submission2") })
				t.Run("Fence/old_then_new", func(t *testing.T) { testSQLFence(t, older, newer, "order1") })
				t.Run("Fence/new_then_old", func(t *testing.T) { testSQLFence(t, newer, older, "order2") })
			})
		}
	})
}

// startPostgres returns the arguments of sql-open for a new PostgreSQL server.
func startPostgres(t *testing.T) request {
	t.Helper()

	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Stop)
	return request{Mode: "pgx", Value: "user=postgres dbname=postgres port=5432 sslmode=disable host=" + filepath.Dir(server.Socket())}
}

// startSQLite returns the arguments of sql-open for a new SQLite file.
func startSQLite(t *testing.T) request {
	return request{Mode: "sqlite", Value: "file:" + filepath.Join(t.TempDir(), "shop.db") + "?_pragma=busy_timeout(30000)"}
}

func testSQLRecord(t *testing.T, a, b *peer, key string) {
	pay := httpCall{"/sql/pay", "application/json", `{"amount": 5}`}
	want := a.name + " 4611686018427387905"
	if got := pay.send(t, a.url, key); got.body != want {
		t.Fatalf("got %d %q, want %q", got.status, got.body, want)
	}
	wantNothingSwept(t, b)

	otherAmount := httpCall{"/sql/pay", "application/json", `{"amount": 5000}`}
	if got := otherAmount.send(t, b.url, key); got.status != http.StatusUnprocessableEntity {
		t.Errorf("another body under the same key: got %d %q, want 422", got.status, got.body)
	}
	if got := pay.retry(t, b.url, key); got.body != want {
		t.Errorf("the retry got %d %q, want %q", got.status, got.body, want)
	}
}

// testSQLFence relies on tokens following the clock, which both Redis servers share.
func testSQLFence(t *testing.T, a, b *peer, key string) {
	stale, current := b.acquire(t, key, "exclusive"), a.acquire(t, key, "exclusive")
	a.want(t, "ok", "sql-fence", request{Lease: current.Lease})
	wantNothingSwept(t, b)

	refusal := fmt.Sprint("a later holder has recorded token ", current.Fence)
	if got := b.send("sql-fence", request{Lease: stale.Lease}).Outcome; !strings.Contains(got, refusal) {
		t.Errorf("the stale holder got %q, want %q", got, refusal)
	}

	b.release(t, stale)
	b.want(t, "ok", "sql-fence", request{Lease: b.acquire(t, key, "exclusive").Lease})
}

// wantNothingSwept checks that the peer does not take the other's rows for expired.
func wantNothingSwept(t *testing.T, p *peer) {
	t.Helper()

	if deleted := p.want(t, "ok", "sql-sweep", request{}).Value; deleted != "0" {
		t.Errorf("%s has swept %s rows", p.name, deleted)
	}
}
