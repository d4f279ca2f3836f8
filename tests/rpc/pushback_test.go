package rpc

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/test/bufconn"

	"github.com/latchkit/latchkit/core/locktest"
)

// Callers that are rejected together must not retry together, or each round serves only one of them.
// The pushback is random, so the callers have more attempts than they are likely to need: if they
// retried in step, two of them would still fail.
func TestPushback_SpreadsRetries(t *testing.T) {
	const callers = 10
	const config = `{"methodConfig":[{"name":[{}],"retryPolicy":{"maxAttempts":8,"initialBackoff":"0.1s",` +
		`"maxBackoff":"1s","backoffMultiplier":2,"retryableStatusCodes":["ABORTED"]}}]}`

	synctest.Test(t, func(t *testing.T) {
		listener := bufconn.Listen(1 << 16)
		server := newGRPCServer(lockConfig{locker: locktest.New(t)}, func(call) (string, error) {
			time.Sleep(10 * time.Millisecond)
			return "paid", nil
		})
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()

		client := grpcClient(t, "passthrough:///shop", grpc.WithDefaultServiceConfig(config), grpc.WithMaxCallAttempts(8),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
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
