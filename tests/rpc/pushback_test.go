package rpc

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
)

const retryPolicy = `{"methodConfig":[{"name":[{}],"retryPolicy":{"maxAttempts":8,"initialBackoff":"0.1s",` +
	`"maxBackoff":"1s","backoffMultiplier":2,"retryableStatusCodes":["ABORTED"]}}]}`

// Callers that are rejected together must not retry together, or each round serves only one of them.
// The pushback is random, so the callers have more attempts than they are likely to need: if they
// retried in step, two of them would still fail.
func TestPushback_SpreadsRetries(t *testing.T) {
	const callers = 10

	synctest.Test(t, func(t *testing.T) {
		server := newGRPCServer(lockConfig{locker: locktest.New(t)}, func(call) (string, error) {
			time.Sleep(10 * time.Millisecond)
			return "paid", nil
		})
		client := serveInMemory(t, server, grpc.WithDefaultServiceConfig(retryPolicy), grpc.WithMaxCallAttempts(8))

		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				if got := client.unary(t.Context(), "42"); got.code != codes.OK {
					t.Errorf("caller %d got %v, want OK", i, got.code)
				}
			})
		}
		wg.Wait()
	})
}

// docs/rpc.md names this limit of grpc-go, and the option that raises it.
func TestPushback_LargeRequest(t *testing.T) {
	for name, c := range map[string]struct {
		size int
		opts []grpc.CallOption
		want codes.Code
	}{
		"250 KiB":                {250 << 10, nil, codes.OK},
		"260 KiB":                {260 << 10, nil, codes.Aborted},
		"260 KiB, larger buffer": {260 << 10, []grpc.CallOption{grpc.MaxRetryRPCBufferSize(1 << 20)}, codes.OK},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				oneKey := func(context.Context, any) (string, error) { return "upload", nil }
				server := newGRPCServer(lockConfig{}, func(call) (string, error) {
					time.Sleep(10 * time.Millisecond)
					return "stored", nil
				}, grpc.UnaryInterceptor(grpclock.UnaryServerInterceptor(oneKey, grpclock.WithLocker(locktest.New(t)))))
				client := serveInMemory(t, server, grpc.WithDefaultServiceConfig(retryPolicy), grpc.WithDefaultCallOptions(c.opts...))

				var holder sync.WaitGroup
				defer holder.Wait()
				holder.Go(func() { client.unary(t.Context(), "first") })
				synctest.Wait()

				if got := client.unary(t.Context(), strings.Repeat("x", c.size)); got.code != c.want {
					t.Errorf("the call for a busy key got %v, want %v", got.code, c.want)
				}
			})
		})
	}
}
