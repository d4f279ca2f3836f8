// Payments is a gin service that commits each payment exactly once, whatever crashes. service.go,
// locks.go and store.go are the program to copy. demo.go kills an instance of it between the commit
// and the response, and counts the charges with and without sqllock.
//
//	go run ./examples/payments                 on an embedded Redis and SQLite
//	go run ./examples/payments -serve :8080    stay up, for curl
//	go run ./examples/payments -postgres postgres://localhost/shop
//	go run ./examples/payments -redis localhost:6379 -postgres postgres://localhost/shop
package main

import (
	"context"
	"flag"
	"io"
	"os"
	"path/filepath"

	"github.com/latchkit/latchkit/examples/embedded"
	"github.com/latchkit/latchkit/examples/internal/demo"
)

func main() {
	postgres := flag.String("postgres", "", "`URL` of a PostgreSQL database, which also has the locks unless -redis is set; a temporary SQLite file unless set")
	listen := flag.String("serve", "", "stay up on this `address`, such as :8080, instead of running the demonstration")

	demo.Child(runInstance)
	demo.MainWithoutEmbedded(func(ctx context.Context, out io.Writer, redisAddr string) error {
		return run(ctx, out, config{redisAddr: redisAddr, postgresURL: *postgres, listenAddr: *listen})
	})
}

func run(ctx context.Context, out io.Writer, cfg config) error {
	if cfg.redisAddr == "" && cfg.postgresURL == "" {
		addr, stop, err := embedded.Start()
		if err != nil {
			return err
		}
		defer stop()
		cfg.redisAddr = addr
	}
	if cfg.postgresURL == "" {
		dir, err := os.MkdirTemp("", "payments-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		cfg.sqliteFile = filepath.Join(dir, "payments.db")
	}

	db, err := openStore(ctx, cfg)
	if err != nil {
		return err
	}
	defer db.Close()

	if cfg.listenAddr == "" {
		return demonstrate(ctx, out, cfg, db)
	}
	if err := db.createOrder(ctx, 42, 100_00); err != nil {
		return err
	}
	return serve(ctx, out, cfg, db, db.pay)
}
