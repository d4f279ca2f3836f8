package main

import (
	"context"
	"database/sql"
	"fmt"
	"math"

	"github.com/redis/go-redis/v9"
	_ "modernc.org/sqlite" // a driver in Go alone

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

// main pays order 42 by what the documentation shows, and prints how that ends and what the table says then: as it should be, after
// a later holder has written, while Redis is away, without the order, and without a table.
func main() {
	ctx = context.Background()
	db, _ = sql.Open("sqlite", ":memory:")
	db.SetMaxOpenConns(1) // each connection to :memory: is a database of its own
	do(`CREATE TABLE orders (id TEXT PRIMARY KEY, state TEXT NOT NULL, fence INTEGER NOT NULL DEFAULT 1)`)
	away := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", DialerRetries: 1})
	for _, c := range []struct {
		backend core.Backend
		fence   int64
	}{{core.Local(), 1}, {core.Local(), math.MaxInt64}, {fallback.Wrap(core.Redis(away)), 1}} {
		do(`REPLACE INTO orders VALUES ('42', 'open', ?)`, c.fence)
		locks, _ = core.New(c.backend)
		outcome := payment()
		var state string
		_ = db.QueryRow(`SELECT state FROM orders`).Scan(&state)
		fmt.Println(outcome, state)
	}
	locks, _ = core.New(core.Local())
	do(`DELETE FROM orders`)
	fmt.Println(payment())
	do(`DROP TABLE orders`)
	fmt.Println(payment())
}

func do(statement string, args ...any) {
	if _, err := db.Exec(statement, args...); err != nil {
		panic(err)
	}
}
