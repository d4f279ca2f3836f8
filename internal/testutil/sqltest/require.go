package sqltest

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// databases are the names that LATCHKIT_DATABASES may list. SQLite needs no server.
var databases = []string{"postgres", "mariadb", "pgbouncer", "sqlite"}

// Named returns the databases that the run has named in LATCHKIT_DATABASES, separated by commas.
func Named() []string {
	return strings.FieldsFunc(os.Getenv("LATCHKIT_DATABASES"), func(r rune) bool { return r == ',' })
}

// IsNamed reports whether the run has named the database.
func IsNamed(name string) bool { return slices.Contains(Named(), name) }

// Require skips the test unless the run has named the database. What the machine has installed
// plays no part, so an installed server cannot hide a missing step of the set-up.
func Require(t testing.TB, name string) {
	t.Helper()

	for _, named := range Named() {
		if !slices.Contains(databases, named) {
			t.Fatalf("LATCHKIT_DATABASES: unknown database %q: must be one of %s", named, strings.Join(databases, ", "))
		}
	}
	if !IsNamed(name) {
		t.Skipf("needs %s, which LATCHKIT_DATABASES does not name", name)
	}
}
