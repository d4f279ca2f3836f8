package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
)

// shutdownTimeout is longer than chargeTimeout, so that a deployment interrupts no request's charge.
const shutdownTimeout = 20 * time.Second

// config must be the same in all instances.
type config struct {
	RedisAddr   string // if empty, the locks are in PostgreSQL
	LockPrefix  string // such as "shop:lock:"; every engine and instance needs the same
	PostgresURL string
	SQLiteFile  string // used if PostgresURL is empty

	ProviderURL   string
	WebhookSecret string
}

// serve runs the routes and the jobs until ctx ends. Close the locks after it, and the database last.
func (s *shop) serve(ctx context.Context, listener net.Listener, locks core.Locker) (err error) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	ctx, stopJobs := context.WithCancel(ctx)
	defer stopJobs()
	jobs.Go(func() { s.runJobs(ctx, locks) })

	server := &http.Server{Handler: s.newRouter(locks, s.payOrder), ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err = <-failed:
	case <-ctx.Done():
	}

	shutdownCtx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	return errors.Join(err, server.Shutdown(shutdownCtx))
}
