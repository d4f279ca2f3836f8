package sqllock_test

import (
	"os"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/sqllock"
)

// Users copy the statements in docs/payments.md into their migrations.
func TestSchema_MatchesDocumentation(t *testing.T) {
	page, err := os.ReadFile("../docs/payments.md")
	if err != nil {
		t.Fatal(err)
	}
	_, documented, _ := strings.Cut(string(page), "```sql\n")
	documented, _, _ = strings.Cut(documented, "```")

	_, schema, _ := strings.Cut(sqllock.Postgres.Schema(), "THEN")
	schema, _, _ = strings.Cut(schema, "END IF")
	schema = strings.ReplaceAll(schema, "IF NOT EXISTS", "")

	got, want := strings.Join(strings.Fields(documented), " "), strings.Join(strings.Fields(schema), " ")
	if got != want {
		t.Errorf("docs/payments.md has\n%s\nbut Schema has\n%s", got, want)
	}
}
