package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/pglock"
)

// Every engine and instance needs the same prefix, or they do not exclude each other.
var lockOptions = []core.Option{core.WithPrefix("payments:lock:"), core.WithTTL(lockTTL)}

// openLocks keeps the locks and responses in Redis if there is one, and otherwise in the database.
// Call disconnect after locks.Close.
func openLocks(ctx context.Context, cfg config, db *store) (locks *core.Locks, disconnect func(), err error) {
	if cfg.redisAddr == "" {
		locks, err = openPostgresLocks(ctx, db, cfg.postgresURL)
		return locks, func() {}, err // locks.Close also closes pglock's connections
	}

	rdb := redis.NewClient(&redis.Options{Addr: cfg.redisAddr, DialerRetries: 1})
	if locks, err = core.New(core.Redis(rdb), lockOptions...); err != nil {
		return nil, nil, errors.Join(err, rdb.Close())
	}
	return locks, func() { _ = rdb.Close() }, nil
}

// openPostgresLocks creates the table latchkit_locks, and checks that it can be used. pglock opens
// up to 9 connections of its own, so that a renewal never waits behind the service's transactions.
// It also deletes its expired rows itself.
func openPostgresLocks(ctx context.Context, db *store, url string) (*core.Locks, error) {
	if _, err := db.ExecContext(ctx, pglock.Schema()); err != nil {
		return nil, fmt.Errorf("create the table of locks: %w", err)
	}
	locks, err := core.New(pglock.Backend("pgx", url), lockOptions...)
	if err != nil {
		return nil, err
	}

	if err := checkLocks(ctx, locks); err != nil {
		return nil, errors.Join(fmt.Errorf("check the locks at start-up: %w", err), closeLocks(locks))
	}
	return locks, nil
}

// checkLocks takes a lock and releases it. core.New does not contact the server, so a missing
// privilege would otherwise show only in the first payment. The key is random because instances may
// start at the same time.
func checkLocks(ctx context.Context, locks *core.Locks) error {
	lease, err := locks.Acquire(ctx, "start-up:"+rand.Text())
	if err != nil {
		return err
	}
	return lease.Release(ctx)
}

// closeLocks waits until the responses are stored. It has a deadline of its own, because one slow
// request uses up all of the server's.
func closeLocks(locks *core.Locks) error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return locks.Close(ctx)
}
