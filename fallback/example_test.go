package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

// While Redis is down, the callers of a wrapped backend still exclude each other.
func ExampleWrap() {
	rdb := downRedis()
	defer rdb.Close()
	locks, err := core.New(fallback.Wrap(core.Redis(rdb)), core.WithPrefix("shop:lock:"))
	if err != nil {
		panic(err)
	}
	ctx := context.Background()
	defer locks.Close(ctx)

	lease, err := locks.Acquire(ctx, "order:42", core.WithWait(time.Minute)) // the breaker opens after about 200 ms
	if err != nil {
		panic(err)
	}
	fmt.Println("degraded:", lease.Degraded(), "fence:", lease.Fence())
	_, err = locks.Acquire(ctx, "order:42")
	fmt.Println(errors.Is(err, core.ErrNotAcquired))
	fmt.Println(lease.Release(ctx))
	// Output:
	// degraded: true fence: 0
	// true
	// <nil>
}

// Fail open during an outage, for work that should rather run twice than not at all.
func ExampleWithPolicy() {
	acquireTwice(fallback.WithPolicy(fallback.Allow))
	// Output:
	// first: <nil>
	// second: <nil>
}

// A breaker that opens at the first failure, and probes Redis every second.
func ExampleWithBreaker() {
	acquireTwice(fallback.WithBreaker(gobreaker.Settings{
		Timeout:       time.Second,
		ReadyToTrip:   func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= 1 },
		OnStateChange: func(name string, from, to gobreaker.State) { /* raise an alert */ },
	}))
	// Output:
	// first: <nil>
	// second: latchkit: lock not acquired
}

// A lease that is held without Redis ends within a minute.
func ExampleWithMaxLocalHold() {
	acquireTwice(fallback.WithMaxLocalHold(time.Minute))
	// Output:
	// first: <nil>
	// second: latchkit: lock not acquired
}

// An outage keeps at most 64 MiB of responses and cooldowns. Past that the oldest are forgotten.
func ExampleWithMaxMemory() {
	acquireTwice(fallback.WithMaxMemory(64 << 20))
	// Output:
	// first: <nil>
	// second: latchkit: lock not acquired
}

// Report the orders that two processes may have worked on at the same time.
func ExampleWithOnDegraded() {
	acquireTwice(fallback.WithOnDegraded(func(d fallback.Degradation) {
		if d.What == fallback.TakenElsewhere {
			fmt.Println("check", d.Key)
		}
	}))
	// Output:
	// first: <nil>
	// second: latchkit: lock not acquired
}

func ExampleWithLogger() {
	acquireTwice(fallback.WithLogger(slog.New(slog.NewJSONHandler(os.Stderr, nil))))
	// Output:
	// first: <nil>
	// second: latchkit: lock not acquired
}

// Local locks begin 30 s into an outage, when the leases that Redis granted have expired.
func ExampleWithDrain() {
	rdb := downRedis()
	defer rdb.Close()
	backend := fallback.Wrap(core.Redis(rdb), fallback.WithDrain(30*time.Second), fallback.WithoutCarryOver())
	locks, err := core.New(backend, core.WithPrefix("shop:lock:"))
	if err != nil {
		panic(err)
	}
	ctx := context.Background()
	defer locks.Close(ctx)

	_, err = locks.Acquire(ctx, "order:42")
	fmt.Println(errors.Is(err, core.ErrUnavailable))
	// Output: true
}

// Leases that Redis granted are not renewed locally. New locks are still granted.
func ExampleWithoutCarryOver() {
	acquireTwice(fallback.WithoutCarryOver())
	// Output:
	// first: <nil>
	// second: latchkit: lock not acquired
}

// A health check can read the state of the breakers.
func ExampleBackend() {
	backend := fallback.Wrap(core.Local()).(*fallback.Backend)
	locks, err := core.New(backend)
	if err != nil {
		panic(err)
	}
	defer locks.Close(context.Background())

	fmt.Println(backend.State(), len(backend.States()), backend.Breakers()[0].State)
	// Output: closed 1 closed
}

func ExamplePolicy_String() {
	fmt.Println(fallback.Local, fallback.Allow)
	// Output: local allow
}

// acquireTwice requests the same lock twice while Redis is down.
func acquireTwice(opt fallback.Option) {
	rdb := downRedis()
	defer rdb.Close()
	locks, err := core.New(fallback.Wrap(core.Redis(rdb), opt), core.WithPrefix("shop:lock:"))
	if err != nil {
		panic(err)
	}
	ctx := context.Background()
	defer locks.Close(ctx)

	wait := time.Minute // the first caller waits for the breaker to open
	for _, who := range []string{"first", "second"} {
		lease, err := locks.Acquire(ctx, "order:42", core.WithWait(wait))
		if errors.Is(err, core.ErrNotAcquired) {
			err = core.ErrNotAcquired
		}
		fmt.Printf("%s: %v\n", who, err)
		if err != nil {
			return
		}
		defer lease.Release(ctx)
		wait = 0
	}
}

// downRedis returns a client whose connections are all refused.
func downRedis() *redis.Client {
	return redis.NewClient(&redis.Options{
		DialerRetries: 1,
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
		},
	})
}
