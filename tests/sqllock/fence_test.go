//go:build unix

package sqllock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/sqllock"
)

func newLocks(t *testing.T) *core.Locks { return newLocksOn(t, core.Local()) }

func newLocksOn(t *testing.T, backend core.Backend) *core.Locks {
	t.Helper()
	// With this TTL a holder does not notice during a test that its key was deleted.
	locks, err := core.New(backend, core.WithTTL(time.Hour), core.WithLogger(slog.New(slog.DiscardHandler)))
	must(t, err)
	t.Cleanup(func() { locks.Close(context.Background()) })
	return locks
}

func acquire(t *testing.T, locks *core.Locks, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(context.Background(), key, opts...)
	must(t, err)
	t.Cleanup(func() { lease.Release(context.Background()) })
	return lease
}

// twoHolders returns two live leases on key: Redis has lost the older one, whose holder does not
// know that yet.
func twoHolders(t *testing.T, rdb *redis.Client, key string) (older, newer *core.Lease) {
	t.Helper()
	older = acquire(t, newLocksOn(t, core.Redis(rdb)), key)
	must(t, rdb.FlushAll(t.Context()).Err())
	return older, acquire(t, newLocksOn(t, core.Redis(rdb)), key)
}

// sell takes one piece from the stock in order 1 by reading and then writing, and leaves tx open.
func sell(tx *transaction, lease *core.Lease) (sold bool, err error) {
	if err := sqllock.Fence(context.Background(), tx.in, lease); err != nil {
		return false, err
	}
	var stock int
	if err := tx.scan(`SELECT total FROM orders WHERE id = 1`, &stock); err != nil || stock == 0 {
		return false, err
	}
	return true, tx.exec(fmt.Sprintf(`UPDATE orders SET total = %d WHERE id = 1`, stock-1))
}

func (db *database) sellAndCommit(level sql.IsolationLevel, lease *core.Lease) (bool, error) {
	for {
		tx, err := db.beginTx(context.Background(), level)
		if err != nil {
			return false, err
		}
		sold, err := sell(tx, lease)
		if err == nil {
			err = tx.commit()
		}
		if !isSerializationFailure(err) {
			return sold, err
		}
	}
}

func TestFence_LastItemIsSoldOnce(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		rdb := redistest.Start(t).Client()
		db.exec(`INSERT INTO orders VALUES (1, 0, 0)`)

		for _, level := range db.isolationLevels() {
			for _, olderIsFirst := range []bool{true, false} {
				db.exec(`UPDATE orders SET total = 1`)
				first, second := twoHolders(t, rdb, fmt.Sprint(level, olderIsFirst))
				if !olderIsFirst {
					first, second = second, first
				}

				tx := db.beginAt(level)
				if sold, err := sell(tx, first); !sold || err != nil {
					t.Fatalf("%v: the first sale: %v, %v", level, sold, err)
				}
				secondSale := async(func() (bool, error) { return db.sellAndCommit(level, second) })
				db.waitUntilBlocked()
				must(t, tx.commit())

				// The newer holder finds the stock empty. The older one is refused.
				sold, err := secondSale()
				if olderIsFirst {
					must(t, err)
				} else {
					wantError(t, err, core.ErrLost)
				}
				if sold {
					t.Errorf("%v, older holder first: %v: the item was sold twice", level, olderIsFirst)
				}
			}
		}
	})
}

func TestFence_Tokens(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		rdb := redistest.Start(t).Client()
		otherKey := acquire(t, newLocksOn(t, core.Redis(rdb)), "order:7")
		older, newer := twoHolders(t, rdb, "order:42")
		db.wantReceipt(submission("order:42"), "kept", "kept")

		for _, lease := range []*core.Lease{older, older, newer, newer, otherKey} {
			tx := db.begin()
			must(t, sqllock.Fence(t.Context(), tx.in, lease))
			must(t, sqllock.Fence(t.Context(), tx.in, lease))
			must(t, tx.commit())
		}

		tx := db.begin()
		must(t, tx.exec(insertCharge))
		wantError(t, sqllock.Fence(t.Context(), tx.in, older), core.ErrLost)
		db.wantRolledBack(tx)

		// Once cannot succeed if its function ignores the refusal.
		tx = db.begin()
		_, err := sqllock.Once(t.Context(), tx.in, submission("a"), func() (int, error) {
			sqllock.Fence(t.Context(), tx.in, older)
			tx.exec(insertCharge)
			return 1, nil
		})
		if err == nil {
			t.Error("Once succeeded in a transaction that Fence refused")
		}

		db.wantReceipt(submission("order:42"), "again", "kept")
		db.wantRows("charges", 1)
	})
}

// tokenless is a backend that issues no fencing tokens.
type tokenless struct{ core.Backend }

func (b tokenless) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := b.Backend.Acquire(ctx, h)
	grant.Fence = 0
	return grant, err
}

func TestFence_UnusableLease(t *testing.T) {
	t.Parallel()
	db, locks := newDatabase(t, "sqlite").withTables(), newLocks(t)

	released := acquire(t, locks, "released")
	must(t, released.Release(t.Context()))
	expired := acquire(t, locks, "expired", core.WithTTL(200*time.Millisecond), core.WithoutRenewal())
	<-expired.Context().Done()
	overdue := acquire(t, locks, "overdue", core.WithMaxHold(20*time.Millisecond))
	<-overdue.Context().Done()

	down := redistest.Start(t)
	rdb := down.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })
	down.Kill()
	degraded := acquire(t, newLocksOn(t, fallback.Wrap(core.Redis(rdb), fallback.WithLogger(slog.New(slog.DiscardHandler)))),
		"degraded", core.WithWait(time.Minute))

	for _, c := range []struct {
		lease *core.Lease
		want  []error
	}{
		{nil, []error{core.ErrInvalidOption}},
		{acquire(t, locks, "shared", core.WithShared()), []error{core.ErrInvalidOption}},
		{acquire(t, locks, "limited", core.WithLimit(3)), []error{core.ErrInvalidOption}},
		{acquire(t, newLocksOn(t, tokenless{core.Local()}), "tokenless"), []error{core.ErrInvalidOption}},
		{released, []error{core.ErrLost}},
		{expired, []error{core.ErrLost}},
		{overdue, []error{core.ErrLost}},
		{degraded, []error{core.ErrLost, core.ErrUnavailable}},
	} {
		tx := db.begin()
		wantError(t, sqllock.Fence(c.lease.Context(), tx.in, c.lease), c.want...)
		db.wantRolledBack(tx)
	}
	db.wantRows("latchkit", 0)
}

// Close renews a lease until it is released, but its holder has been told to stop.
func TestFence_DuringClose(t *testing.T) {
	t.Parallel()
	db, locks := newDatabase(t, "sqlite").withTables(), newLocks(t)
	lease := acquire(t, locks, "order:42")
	go locks.Close(context.Background())
	<-lease.Context().Done()

	tx := db.begin()
	wantError(t, sqllock.Fence(t.Context(), tx.in, lease), core.ErrLost)
	db.wantRolledBack(tx)
}

// A lease that a fallback carries through an outage keeps its fencing token.
func TestFence_DegradedLeaseWithAToken(t *testing.T) {
	t.Parallel()
	db, server := newDatabase(t, "postgres").withTables(), redistest.Start(t)
	rdb := server.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })
	locks := newLocksOn(t, fallback.Wrap(core.Redis(rdb), fallback.WithLogger(slog.New(slog.DiscardHandler))))
	lease := acquire(t, locks, "order:42")

	first, waiting := db.begin(), db.begin()
	must(t, sqllock.Fence(t.Context(), first.in, lease))
	fence := async(func() (struct{}, error) { return struct{}{}, sqllock.Fence(t.Context(), waiting.in, lease) })
	db.waitUntilBlocked()

	server.Kill()
	testwait.Until(t, "a renewal by the fallback", func() bool {
		return !errors.Is(lease.Extend(t.Context(), 2*time.Hour), core.ErrUnavailable)
	})
	if !lease.Degraded() || lease.Fence() <= 0 || lease.Remaining() == 0 {
		t.Fatalf("got Degraded %v, the fencing token %d and %v left, want a live, degraded lease with a token",
			lease.Degraded(), lease.Fence(), lease.Remaining())
	}

	must(t, first.commit())
	_, err := fence()
	wantError(t, err, core.ErrLost, core.ErrUnavailable)
	db.wantRolledBack(waiting)

	later := db.begin()
	wantError(t, sqllock.Fence(t.Context(), later.in, lease), core.ErrLost, core.ErrUnavailable)
	db.wantRolledBack(later)
}

func TestFence_LeaseOutlivesItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	lease, err := newLocks(t).Acquire(ctx, "order:42")
	must(t, err)
	defer lease.Release(ctx)
	cancel()

	must(t, sqllock.Fence(t.Context(), newDatabase(t, "sqlite").withTables().begin().in, lease))
}

func TestFence_LeaseEndsWhileItWaits(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		lease := acquire(t, newLocks(t), "order:42")
		first, second := db.begin(), db.begin()
		must(t, sqllock.Fence(t.Context(), first.in, lease))

		fence := async(func() (struct{}, error) { return struct{}{}, sqllock.Fence(t.Context(), second.in, lease) })
		db.waitUntilBlocked()
		must(t, lease.Release(t.Context()))
		must(t, first.commit())

		_, err := fence()
		wantError(t, err, core.ErrLost)
	})
}
