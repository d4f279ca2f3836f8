package main

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

// The comparison is fair only if both candidates do the work.
func TestProtections_RunARetryOnlyWithoutIdempotency(t *testing.T) {
	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Stop()
	dsn := "user=postgres port=5432 host=" + filepath.Dir(server.Socket())
	defer connectPostgres(dsn, bareSchema+";"+bareResponsesSchema+";"+pglock.Schema()).db.Close()

	for i, p := range protections {
		for _, candidate := range managedCandidates {
			// Closing the first instance waits until it has stored the response.
			var runs int64
			for range 2 {
				s := p.start(candidate, dsn, 1)
				if status := s.post(lockRoute, string(rune('a'+i))); status != http.StatusCreated {
					t.Errorf("%s, %s: got status %d, want 201", p.title, candidate, status)
				}
				s.close()
				runs += s.runs.Load()
			}

			if ranOnce := runs == 1; ranOnce != p.idempotency {
				t.Errorf("%s, %s: a request and its retry ran the handler %d times", p.title, candidate, runs)
			}
		}
	}
}
