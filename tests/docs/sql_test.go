package docs

import (
	"database/sql"
	"strings"
	"testing"
)

// The statements on the fencing page run in SQLite, which accepts PostgreSQL's types and parameters.
func TestFencingSQL_RejectsStaleTokens(t *testing.T) {
	t.Parallel()
	for _, p := range allPages(t) {
		if p.name != "docs/fencing.md" {
			continue
		}
		n, table := 0, ""
		for _, b := range p.blocks {
			if b.lang != "sql" {
				continue
			}
			n++
			if strings.Contains(b.text, "CREATE TABLE stock") {
				table = b.text
			}
			t.Run(strings.SplitN(b.text, "\n", 2)[0], func(t *testing.T) { runSQL(t, b, table) })
		}
		if n < 2 {
			t.Errorf("found %d statements", n)
		}
	}
}

func runSQL(t *testing.T, b block, table string) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // each connection to :memory: is a database of its own
	exec := func(statement string) {
		t.Helper()
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Fatalf("%s:%d: running the statement: %v", b.page, b.line, err)
		}
	}
	if strings.Contains(b.text, "CREATE TABLE") {
		exec(b.text)
		return
	}
	exec(table)
	exec(`INSERT INTO stock VALUES ('lamp', 10, 7)`)
	for _, write := range []struct {
		sku            string
		fence, changed int64
	}{{"lamp", 8, 1}, {"lamp", 8, 1}, {"lamp", 7, 0}, {"lamp", 0, 0}, {"lamp", 9, 1}, {"vase", 0, 0}} {
		n := int64(0)
		if result, err := db.ExecContext(t.Context(), b.text, write.sku, write.fence); err == nil {
			n, _ = result.RowsAffected()
		} else if write.fence > 0 { // without a fence it may fail
			t.Errorf("%s:%d: the fenced write failed: %v", b.page, b.line, err)
		}
		if n != write.changed {
			t.Errorf("%s:%d: a write of %s with fence %d changed %d rows", b.page, b.line, write.sku, write.fence, n)
		}
	}
}
