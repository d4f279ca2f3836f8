// Grpcchain shows a service that holds order 42 and calls another that locks order 42 too. Without
// owner tokens the call is rejected. With them it shares the caller's lock.
//
//	go run ./examples/grpcchain                        with an embedded Redis
//	go run ./examples/grpcchain -redis localhost:6379  with a real one
package main

import (
	"context"
	"fmt"
	"io"

	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/examples/internal/demo/rpc"
	"github.com/latchkit/latchkit/grpclock"
)

func main() { demo.Main(run) }

func run(ctx context.Context, out io.Writer, redisAddr string) error {
	secret := grpclock.WithOwnerSecret([]byte("from the configuration of both services"))
	for _, round := range []struct {
		title    string
		lockOpts []grpclock.Option
	}{
		{"Without owner tokens", nil},
		{"With owner tokens", []grpclock.Option{secret}},
	} {
		fmt.Fprintln(out, round.title)
		if err := pay(ctx, out, redisAddr, round.lockOpts); err != nil {
			return err
		}
	}
	return nil
}

// pay starts both services and pays order 42.
func pay(ctx context.Context, out io.Writer, redisAddr string, lockOpts []grpclock.Option) error {
	billing, err := startBilling(out, redisAddr, lockOpts)
	if err != nil {
		return err
	}
	defer billing.stop()

	orders, err := startOrders(out, redisAddr, billing.addr, lockOpts)
	if err != nil {
		return err
	}
	defer orders.stop()

	client, err := dial(orders.addr)
	if err != nil {
		return err
	}
	defer client.Close()

	reply, err := rpc.Call(ctx, client, methodPay, "42")
	fmt.Fprintf(out, "  payment: %s\n\n", describe(reply, err))
	return nil
}

func describe(reply string, err error) string {
	if err != nil {
		return status.Code(err).String()
	}
	return reply
}
