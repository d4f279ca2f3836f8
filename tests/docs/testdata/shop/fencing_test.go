package shop

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// transferCents moves 100 cents, and calls afterRead between reading the balances and writing them.
func transferCents(ctx context.Context, from, to int, afterRead func()) error {
	// With this TTL, no renewal tells the holder that Redis has lost its keys.
	accounts := []string{fmt.Sprint("account:", from), fmt.Sprint("account:", to)}
	both, err := core.AcquireAll(ctx, locks, accounts, core.WithTTL(time.Hour))
	if err != nil {
		return err
	}
	defer both.Release(ctx)

	tx, err := db.BeginTx(both.Context(), nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	//docs:block docs/fencing.md both.Context()

	var source, target int64
	err = tx.QueryRow(`SELECT a.cents, b.cents FROM accounts a, accounts b WHERE a.id = $1 AND b.id = $2`, from, to).Scan(&source, &target)
	if err != nil {
		return err
	}
	afterRead()

	for id, cents := range map[int]int64{from: source - 100, to: target + 100} {
		if _, err := tx.Exec(`UPDATE accounts SET cents = $1 WHERE id = $2`, cents, id); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// Redis loses its data during a transfer, so a second transfer gets the lock of the same account.
func TestFencing_SeveralKeys(t *testing.T) {
	db = openTestDatabase(t)
	rdb := redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))

	for name, account := range map[string]struct{ shared, a, b int }{
		"the first key is shared": {7, 8, 9},
		"the last key is shared":  {9, 7, 8},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := db.ExecContext(ctx, `DELETE FROM accounts; INSERT INTO accounts VALUES (7, 1000), (8, 1000), (9, 1000)`)
			wantError(t, err, nil)

			second := make(chan error, 1)
			err = transferCents(ctx, account.shared, account.a, func() {
				wantError(t, rdb.FlushAll(ctx).Err(), nil)
				go func() { second <- transferCents(onPod(ctx, 1), account.shared, account.b, func() {}) }()

				testwait.Until(t, "the second transfer has ended, or waits for a row", func() bool {
					return len(second) > 0 || queryNumber(t, `SELECT count(*) FROM pg_locks WHERE NOT granted`) > 0
				})
			})
			wantError(t, err, nil)
			wantError(t, <-second, nil)

			wantEqual(t, "the sum of all balances", queryNumber(t, `SELECT sum(cents)::bigint FROM accounts`), 3000)
			wantEqual(t, "the shared account's balance", queryNumber(t, fmt.Sprint(`SELECT cents FROM accounts WHERE id = `, account.shared)), 800)
		})
	}
}
