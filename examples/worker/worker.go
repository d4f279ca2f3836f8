package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
)

// shipTime is how long the work takes.
const shipTime = 300 * time.Millisecond

// runWorker handles one message and prints the result. The arguments are the address of Redis, the
// key prefix and the message.
func runWorker(ctx context.Context, out io.Writer, args []string) error {
	addr, prefix, message := args[0], args[1], args[2]
	rdb := redis.NewClient(&redis.Options{Addr: addr, DialerRetries: 1})
	defer rdb.Close()
	locks, err := core.New(core.Redis(rdb), core.WithPrefix(prefix+"lock:"))
	if err != nil {
		return err
	}
	defer demo.Close(locks)

	var j job
	if err := json.Unmarshal([]byte(message), &j); err != nil {
		return err
	}

	how := "resumed the lock"
	lease, err := locks.Resume(ctx, j.Token)
	if errors.Is(err, core.ErrLost) {
		// The token is used or has expired. A worker that used it may have died, so only the
		// order's own state says whether the job is done.
		how = "found the token used, waited for the lock"
		lease, err = locks.Acquire(ctx, j.Key, core.WithWait(time.Minute))
	}
	if err != nil {
		return err // a real worker would leave the message in the queue
	}

	result, err := ship(lease.Context(), rdb, prefix+"shipments of "+j.Key)
	if err := errors.Join(err, lease.Release(ctx)); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%s, and %s\n", how, result)
	return err
}

// ship ships an order unless that has happened. The counter stands for the orders database. It is
// read and written separately, so two workers at once would both ship.
func ship(ctx context.Context, rdb *redis.Client, counter string) (result string, err error) {
	shipments, err := rdb.Exists(ctx, counter).Result()
	if err != nil || shipments > 0 {
		return "saw that the order is shipped", err
	}

	select {
	case <-time.After(shipTime):
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	return shipped, rdb.Set(ctx, counter, 1, time.Hour).Err()
}

const shipped = "shipped the order"
