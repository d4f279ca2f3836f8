package rpc

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// The first two attempts find the account busy, and the second frees it. A retry policy has no
// effect at a connect server.
func TestErrorOf_RetryPolicyGetsThrough(t *testing.T) {
	t.Parallel()
	const policy = `{"methodConfig":[{"name":[{}],"retryPolicy":{"maxAttempts":3,"initialBackoff":"0.01s",` +
		`"maxBackoff":"0.01s","backoffMultiplier":1,"retryableStatusCodes":["ABORTED"]}}]}`
	server := redistest.Start(t)

	withAndWithoutInterceptor(t, func(t *testing.T, config lockConfig) {
		locks, otherInstance := newLocks(t, server), newLocks(t, server)
		var holder atomic.Pointer[core.Lease]
		var attempts atomic.Int32
		client := grpcClient(t, serveGRPC(t, newGRPCServer(config, func(c call) (string, error) {
			err := ownLock{c, t, locks}.transfer(succeed)
			if attempts.Add(1) == 2 {
				_ = holder.Load().Release(c.ctx)
			}
			return "", err
		})), grpc.WithDefaultServiceConfig(policy))

		for name, send := range map[string]func(context.Context, string) result{"a call": client.unary, "a stream": client.stream} {
			holder.Store(ownLock{t: t, locks: otherInstance}.hold())
			got := send(t.Context(), name)
			if n := attempts.Swap(0); got != (result{}) || n != 3 {
				t.Errorf("%s got %+v after %d attempts, want OK after 3", name, got, n)
			}
		}
	})
}

// Redis stops while a handler works. That call is interrupted, and the next cannot begin.
func TestErrorOf_RedisStops(t *testing.T) {
	t.Parallel()
	withAndWithoutInterceptor(t, func(t *testing.T, config lockConfig) {
		for _, name := range []string{"grpc-go to grpc-go", "Connect to connect"} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				server := redistest.Start(t)
				locks, err := core.New(core.Redis(server.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })), core.WithPrefix("shop:"))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() {
					ctx, cancel := context.WithCancel(context.Background())
					cancel() // the locks cannot be released
					_ = locks.Close(ctx)
				})

				client := serveBoth(t, config, func(c call) (string, error) {
					return "", ownLock{c, t, locks}.transfer(func(ctx context.Context) error {
						server.Kill()
						err := workUntilCanceled(ctx)
						if cause := context.Cause(ctx); !errors.Is(cause, core.ErrUnavailable) {
							t.Errorf("the lease ended with %v, want an outage as its cause", cause)
						}
						return err
					}, core.WithTTL(2*time.Second))
				})[name]

				if got := client.unary(t.Context(), name); got != statusLeaseLost {
					t.Errorf("the interrupted call got %+v, want %+v", got, statusLeaseLost)
				}
				if got := client.unary(t.Context(), name); got != statusUnavailable {
					t.Errorf("a call in the outage got %+v, want %+v", got, statusUnavailable)
				}
			})
		}
	})
}
