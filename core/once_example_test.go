package core_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/latchkit/latchkit/core"
)

// One instance builds the report, which is stored for a day. A later call gets the stored result.
// A concurrent one gets ErrNotAcquired, unless WithWait lets it wait long enough.
func ExampleOnce() {
	ctx := context.Background()
	locks := newLocal()
	for range 3 {
		report, err := core.Once(ctx, locks, "report:2026-12-17", 24*time.Hour, func(context.Context) (string, error) {
			fmt.Println("building it")
			return "42 orders", nil
		})
		fmt.Println(report, err)
	}

	// A job calls Close before it exits, because the result may not be stored yet. The deadline
	// must begin after Once has returned.
	closeCtx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := locks.Close(closeCtx); err != nil {
		fmt.Println(err) // the next start may build the report again
	}
	// Output:
	// building it
	// 42 orders <nil>
	// 42 orders <nil>
	// 42 orders <nil>
}

// A caller that is refused learns whether the holder is doing the same work.
func ExampleWithFingerprint() {
	ctx := context.Background()
	locks := newLocal()
	key := core.JoinKey("submission", "ada", "8e03") // the authenticated user and the client's key
	lease, err := locks.Acquire(ctx, key, core.WithFingerprint("three apples"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lease.Release(ctx)

	_, err = locks.Acquire(ctx, key, core.WithFingerprint("four apples"), core.WithWait(time.Minute))
	var busy *core.NotAcquiredError
	if errors.As(err, &busy) { // returned at once, because waiting cannot resolve a mismatch
		fmt.Println("this key is taken for", busy.Fingerprint)
	}
	// Output: this key is taken for three apples
}

// Lost leases are logged at a bounded rate, with a hint at what to check.
func ExampleWithLogger() {
	logger := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	locks, err := core.New(core.Local(), core.WithLogger(logger.With("service", "shop")))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(locks.Close(context.Background()))
	// Output: <nil>
}
