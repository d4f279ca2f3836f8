package main

import (
	"context"
	"database/sql"
	"log"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/pglock"
)

func init() {
	otherBackends["pglock"] = func(args []string) core.Backend {
		driverName, dataSource := args[0], args[1]
		if err := createLockTable(driverName, dataSource); err != nil {
			log.Fatal(err)
		}
		return pglock.Backend(driverName, dataSource)
	}
}

// createLockTable applies the schema, as a service does at every start.
func createLockTable(driverName, dataSource string) error {
	db, err := sql.Open(driverName, dataSource)
	if err != nil {
		return err
	}
	defer db.Close()

	_, err = db.ExecContext(context.Background(), pglock.Schema())
	return err
}
