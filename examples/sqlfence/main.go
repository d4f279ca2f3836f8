// Sqlfence shows why a fencing token must be recorded before the read. Redis loses a lock, so two
// holders both try to sell the last lamp, first in one order and then in the other.
//
//	go run ./examples/sqlfence                        on an embedded Redis
//	go run ./examples/sqlfence -redis localhost:6379  on a real one
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"text/tabwriter"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
)

const (
	prefix = "sqlfence:lock:"
	key    = "sku:lamp"
)

func main() { demo.Main(run) }

func run(ctx context.Context, out io.Writer, redisAddr string) error {
	rdb := redis.NewClient(&redis.Options{Addr: redisAddr, DialerRetries: 1})
	defer rdb.Close()

	fmt.Fprint(out, "One lamp is in stock. A locks and reads; Redis loses the key; B locks and reads. Then both write.\n\n")
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "the token is\tfirst write\tsecond write\tlamps sold")

	for _, method := range []struct {
		name string
		open func(*sql.DB) stock
	}{
		{"checked at the write", func(db *sql.DB) stock { return checkedAtWrite{db} }},
		{"recorded before the read", func(db *sql.DB) stock { return recordedBeforeRead{db} }},
	} {
		for _, writers := range [][]string{{"A", "B"}, {"B", "A"}} {
			outcome, err := race(ctx, rdb, method.open, writers)
			if err != nil {
				return err
			}
			fmt.Fprintf(table, "%s\t%s\n", method.name, outcome)
		}
	}
	return table.Flush()
}

// race lets A and then B lock and read a new stock, and has them write in the given order. It returns
// the cells of the table's row.
func race(ctx context.Context, rdb *redis.Client, open func(*sql.DB) stock, writers []string) (string, error) {
	db, err := openStock(ctx)
	if err != nil {
		return "", err
	}
	defer db.Close()
	lamps := open(db)

	leases, seen := map[string]*core.Lease{}, map[string]int{}
	for _, holder := range []string{"A", "B"} {
		// This stands for a failover or an eviction. A would notice only at its next renewal.
		if err := rdb.Del(ctx, prefix+key).Err(); err != nil {
			return "", err
		}
		lease, release, err := lockAsNewProcess(ctx, rdb)
		if err != nil {
			return "", err
		}
		defer release()

		leases[holder] = lease
		if seen[holder], err = lamps.read(ctx, lease); err != nil {
			return "", err
		}
	}

	cells, sold := "", 0
	for _, holder := range writers {
		switch err := lamps.write(ctx, leases[holder], seen[holder]-1); {
		case err == nil:
			cells += holder + " sells\t"
			sold++
		case errors.Is(err, core.ErrLost):
			cells += holder + " is refused\t"
		default:
			return "", err
		}
	}
	return fmt.Sprint(cells, sold), nil
}

// lockAsNewProcess takes the lock with an engine of its own, as another process would.
func lockAsNewProcess(ctx context.Context, rdb *redis.Client) (_ *core.Lease, release func(), err error) {
	// The engine would log the loss that this program causes on purpose.
	locks, err := core.New(core.Redis(rdb), core.WithPrefix(prefix), core.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return nil, nil, err
	}
	lease, err := locks.Acquire(ctx, key)
	if err != nil {
		return nil, nil, errors.Join(err, locks.Close(ctx))
	}

	return lease, func() {
		_ = lease.Release(ctx)
		_ = locks.Close(ctx)
	}, nil
}
