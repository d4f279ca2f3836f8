package core_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core"
)

// A service that holds an order calls another, which locks it as well. grpclock carries the token in the call's metadata.
func ExampleContextWithOwner() {
	backend, ctx := core.Local(), context.Background()
	shop, _ := core.New(backend)
	stock, _ := core.New(backend)          // another process
	secret := []byte("known to both ends") // 16 bytes or more
	order, err := shop.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	token, err := order.Export(secret, time.Minute)
	if err != nil {
		fmt.Println(err)
		return
	}

	incoming := core.ContextWithOwner(ctx, secret, token)
	joined, err := stock.Acquire(incoming, "order:42") // joins the hold instead of waiting for it
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(joined.Fence() == order.Fence())

	order.Release(ctx)
	_, err = shop.Acquire(ctx, "order:42")
	fmt.Println("still held by the callee:", errors.Is(err, core.ErrNotAcquired))
	fmt.Println(joined.Release(ctx))
	// Output:
	// true
	// still held by the callee: true
	// <nil>
}

func ExampleExportOwners() {
	locks, secret := newLocal(), []byte("known to both ends")
	err := core.Do(context.Background(), locks, "order:42", func(ctx context.Context) error {
		tokens := core.ExportOwners(ctx, secret, time.Minute) // for all locks under which the call is made
		fmt.Println(len(tokens))
		return nil
	})
	fmt.Println(err)
	// Output:
	// 1
	// <nil>
}

func ExampleOwnerTokens() {
	before := core.OwnerTokens()
	core.ContextWithOwner(context.Background(), []byte("known to both ends"), "not a token of ours")
	fmt.Println(core.OwnerTokens().Forged - before.Forged)
	// Output: 1
}
