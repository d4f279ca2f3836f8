package core_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
)

// A RedLock lock is held while a majority of independent servers hold it.
func ExampleRedLock() {
	// In this example all servers are down.
	refuse := func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
	}

	var nodes []redis.UniversalClient
	for _, addr := range []string{"lock-a:6379", "lock-b:6379", "lock-c:6379"} {
		rdb := redis.NewClient(&redis.Options{Addr: addr, DialerRetries: 1, Dialer: refuse})
		defer rdb.Close()
		nodes = append(nodes, rdb)
	}
	locks, err := core.New(core.RedLock(nodes, core.WithNodeTimeout(50*time.Millisecond)), core.WithPrefix("shop:lock:"))
	if err != nil {
		fmt.Println(err) // an invalid configuration; servers that are down are no error here
		return
	}
	defer locks.Close(context.Background())

	lease, err := locks.Acquire(context.Background(), "order:42")
	if errors.Is(err, core.ErrUnavailable) {
		fmt.Println("no majority replied")
		return
	}
	if err != nil {
		fmt.Println(err) // such as core.ErrNotAcquired for a busy key
		return
	}
	defer lease.Release(context.Background())
	// Output: no majority replied
}

// The error says when the nodes that have lost their data will grant locks again.
func ExampleQuarantineError() {
	err := fmt.Errorf("acquire: %w", &core.QuarantineError{RetryAfter: 40 * time.Second})

	var quarantine *core.QuarantineError
	if errors.As(err, &quarantine) {
		fmt.Println("again in", quarantine.RetryAfter)
	}
	fmt.Println(errors.Is(err, core.ErrUnavailable))
	// Output:
	// again in 40s
	// true
}

func ExampleWithMaxTTL() {
	_, err := core.New(core.RedLock(nil, core.WithMaxTTL(25*time.Hour)))
	fmt.Println(err)
	// Output: latchkit: invalid option: WithMaxTTL(25h0m0s): must be between 10ms and 24h
}

func ExampleWithNodeTimeout() {
	_, err := core.New(core.RedLock(nil, core.WithNodeTimeout(time.Minute)))
	fmt.Println(err)
	// Output: latchkit: invalid option: WithNodeTimeout(1m0s): must be between 1ms and 10s
}

func ExampleWithStrictRestart() {
	_, err := core.New(core.RedLock(nil, core.WithStrictRestart()))
	fmt.Println(err)
	// Output: latchkit: invalid option: RedLock of 0 nodes: must have between 3 and 15
}
