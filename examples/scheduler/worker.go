package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
)

// runWorker gets the nightly report, and then runs jobs whenever this process is the leader. The
// arguments are the address of Redis, the key prefix and the date.
func runWorker(ctx context.Context, out io.Writer, args []string) error {
	addr, prefix, night := args[0], args[1], args[2]
	rdb := redis.NewClient(&redis.Options{Addr: addr, DialerRetries: 1})
	defer rdb.Close()
	locks, err := core.New(core.Redis(rdb), core.WithPrefix(prefix+"lock:"), core.WithTTL(ttl))
	if err != nil {
		return err
	}
	defer demo.Close(locks)

	report, err := core.Once(ctx, locks, "report:"+night, 24*time.Hour, func(context.Context) (int, error) {
		fmt.Fprintln(out, "makes", os.Getpid())
		return os.Getpid(), nil // identifies the worker that made it
	}, core.WithWait(core.Forever))
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "has", report)

	jobs := scheduler{rdb, prefix + "last job", out}
	err = core.Lead(ctx, locks, "leader", jobs.run)
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// A scheduler runs jobs in a loop. It numbers them with a separate read and write, which gives a
// duplicate if two schedulers run at once.
type scheduler struct {
	rdb  *redis.Client
	last string // the key of that number
	out  io.Writer
}

// run returns when ctx ends, which happens before another process can become the leader.
func (s scheduler) run(ctx context.Context) error {
	lease, _ := core.FromContext(ctx)
	fmt.Fprintln(s.out, "leads", lease.Fence())
	pause := time.NewTicker(jobInterval)
	defer pause.Stop()
	for {
		last, err := s.rdb.Get(ctx, s.last).Int64()
		if err != nil && !errors.Is(err, redis.Nil) {
			return err
		}
		if err := s.rdb.Set(ctx, s.last, last+1, time.Minute).Err(); err != nil {
			return err
		}
		fmt.Fprintln(s.out, "job", last+1)
		select {
		case <-pause.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
