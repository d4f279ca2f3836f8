package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/sqllock"
)

// The ways in which the sqllock scenario protects a transaction.
const (
	redisOnly     = "`core.Once`"
	withOnce      = "and `sqllock.Once`"
	withOnceFence = "and `sqllock.Fence`"
)

// storedValue takes 200 bytes as JSON.
var storedValue = strings.Repeat("x", 198)

// sqlCost measures what sqllock adds to a transaction of one INSERT under core.Once, on a PostgreSQL
// whose commits wait for the disk.
func sqlCost(b *bench) {
	const paymentsPerSample = 300
	addr, _ := b.startRedis()
	server := b.startPostgres(sqllock.Postgres.Schema() + `; CREATE TABLE payments (id bigserial PRIMARY KEY, cents bigint NOT NULL)`)
	locks, db := newLocks(addr), server.db
	candidates := []string{redisOnly, withOnce, withOnceFence}
	for _, name := range candidates {
		for range 20 { // prepares the statements
			pay(locks, db, name)
		}
	}

	commits := map[string]float64{}
	r := b.compare("one INSERT", candidates, func(name string, _ int) sample {
		var latency histogram
		before, finish := server.commits(), startSample(nil)
		for range paymentsPerSample {
			began := time.Now()
			pay(locks, db, name)
			latency.add(time.Since(began))
		}

		s := finish(paymentsPerSample)
		s.Latency = latency
		commits[name] += float64(server.commits()-before) / float64(paymentsPerSample*b.Rounds)
		return s
	})

	b.table(append(cells(server.name()), candidates...),
		r.rowWithRatios("median latency, ms", candidates, sample.p50),
		cells("commits per payment", number(commits[redisOnly]), number(commits[withOnce]), number(commits[withOnceFence])),
		cells("bytes per record of a 200-byte value, with indexes", "–", number(recordSize(db)), "–"))
}

func pay(locks *core.Locks, db *sql.DB, protection string) {
	key := rand.Text()
	_, err := core.Once(context.Background(), locks, key, time.Minute, func(ctx context.Context) (string, error) {
		return storedValue, commitPayment(ctx, db, key, protection)
	})
	check(err)
}

func commitPayment(ctx context.Context, db *sql.DB, key, protection string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()

	in := sqllock.Postgres.Tx(tx)
	insert := func() (string, error) {
		if protection == withOnceFence {
			lease, _ := core.FromContext(ctx)
			if err := sqllock.Fence(ctx, in, lease); err != nil {
				return "", err
			}
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO payments (cents) VALUES ($1)`, 2500)
		return storedValue, err
	}

	if protection == redisOnly {
		_, err = insert()
	} else {
		_, err = sqllock.Once(ctx, in, sqllock.Submission{Key: key, Fingerprint: key, Keep: time.Hour}, insert)
	}
	if err != nil {
		return err
	}
	return tx.Commit()
}

// recordSize returns the bytes on disk for each record, before any vacuum.
func recordSize(db *sql.DB) (bytes float64) {
	const records = 5000
	_, err := db.Exec(`TRUNCATE latchkit; SET synchronous_commit = off`)
	check(err)
	for range records {
		check(commitPayment(context.Background(), db, rand.Text(), withOnce))
	}

	check(db.QueryRow(`SELECT pg_total_relation_size('latchkit')`).Scan(&bytes))
	return bytes / records
}
