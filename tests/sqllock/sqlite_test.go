// The linters would read all of SQLite, which makes them much slower.

//go:build unix && !lint

package sqllock_test

import _ "modernc.org/sqlite"
