//go:build unix

package sqltest

import (
	"testing"
	"time"
)

func TestMain(m *testing.M) { Main(m) }

func TestStartDistantPostgres(t *testing.T) {
	Require(t, "postgres")
	const roundTrip, commit = 50 * time.Millisecond, 200 * time.Millisecond
	d, err := StartDistantPostgres(DistantOptions{RoundTrip: roundTrip, Commit: commit})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Stop)

	run := func(socket, query string) (result string, elapsed time.Duration) {
		t.Helper()
		start := time.Now()
		result, err := d.Primary.psql(socket, query)
		if err != nil {
			t.Fatal(err)
		}
		return result, time.Since(start)
	}

	if _, elapsed := run(d.Primary.Socket(), `CREATE TABLE t AS SELECT 'saved' AS word`); elapsed < commit {
		t.Errorf("the first commit took %s, want at least %s", elapsed, commit)
	}
	if _, elapsed := run(d.Socket(), `SELECT 1`); elapsed < 2*roundTrip {
		t.Errorf("connecting and a query took %s, want at least %s", elapsed, 2*roundTrip)
	}

	// Without the standby, a commit that waited would never return.
	d.Standby.Kill()
	run(d.Socket(), `SET synchronous_commit = off; INSERT INTO t VALUES ('lost')`)

	d.Primary.Kill()
	if err := d.Standby.Restart(); err != nil {
		t.Fatal(err)
	}
	if err := d.Standby.Promote(); err != nil {
		t.Fatal(err)
	}
	run(d.Standby.Socket(), `INSERT INTO t VALUES ('new')`)
	if words, _ := run(d.Standby.Socket(), `SELECT string_agg(word, ' ' ORDER BY word) FROM t`); words != "new saved" {
		t.Errorf("the promoted standby has the rows %q, want %q", words, "new saved")
	}
}
