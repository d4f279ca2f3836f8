package shop

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// These tests run the advice of docs/rpc.md, "Replay", for a payment that may lack its idempotency key.

var (
	withKey    = []string{"idempotency-key", "k1"}
	withoutKey []string
)

// undetachedKey holds the context from outside the locks, which ends when the server sees the client leave.
type undetachedKey struct{}

// serveOptionalKey serves the page's two locks with an optional key. The order's lock also gets orderOptions.
func serveOptionalKey(t *testing.T, maxHold grpclock.Option, orderOptions ...grpclock.Option) ordersClient {
	startPodsOnRedis(t)
	keepContext := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		return next(context.WithValue(ctx, undetachedKey{}, ctx), req)
	}

	user := grpclock.Named("user", func(ctx context.Context, _ any) (string, error) { return ctx.Value(grpcUserKey{}).(string), nil })
	submission := grpclock.Join(user, grpclock.Optional(grpclock.Metadata("idempotency-key")))
	pay := grpclock.WithMethods("/shop.Orders/Pay")
	return serveGRPC(t, grpc.NewServer(grpc.ChainUnaryInterceptor(
		grpcAuth, keepContext,
		grpclock.UnaryServerInterceptor(submission, pay, grpclock.WithReplay(24*time.Hour), maxHold),
		grpclock.UnaryServerInterceptor(grpclock.Named("order", grpclock.Field("order.id")), append(orderOptions, pay)...),
	)))
}

func TestRPC_OptionalKeyAndAClientThatLeaves(t *testing.T) {
	maxHold := grpclock.WithAcquire(core.WithMaxHold(time.Minute))
	advice := []grpclock.Option{grpclock.WithDetached(), maxHold}
	for name, c := range map[string]struct {
		metadata     []string
		orderOptions []grpclock.Option
		charges      int32
	}{
		"with a key":                  {withKey, advice, 1},
		"without a key":               {withoutKey, advice, 1},
		"without a key or the advice": {withoutKey, nil, 2},
	} {
		t.Run(name, func(t *testing.T) {
			client := serveOptionalKey(t, maxHold, c.orderOptions...)
			first, leave := context.WithCancel(client.context(c.metadata...))
			defer leave()

			var charges atomic.Int32
			var isPaid atomic.Bool
			work = func(ctx context.Context) error {
				if !isPaid.Load() && charges.Add(1) == 1 {
					leave()
					<-ctx.Value(undetachedKey{}).(context.Context).Done()
					if c.orderOptions == nil {
						<-ctx.Done() // a child context ends just after its parent
					}
				}
				isPaid.Store(ctx.Err() == nil)
				return ctx.Err()
			}

			_ = client.conn.Invoke(first, "/shop.Orders/Pay", orderRequest("42"), new(wrapperspb.StringValue))
			testwait.Until(t, "a retry that succeeds", func() bool { return client.pay("42", c.metadata...) == codes.OK })
			wantEqual(t, "charges", charges.Load(), c.charges)
		})
	}
}

func TestRPC_OptionalKeyAndAHandlerThatHangs(t *testing.T) {
	maxHold := grpclock.WithAcquire(core.WithMaxHold(time.Second))
	for name, metadata := range map[string][]string{"with a key": withKey, "without a key": withoutKey} {
		t.Run(name, func(t *testing.T) {
			client := serveOptionalKey(t, maxHold, grpclock.WithDetached(), maxHold)
			first, leave := context.WithCancel(client.context(metadata...))
			defer leave()

			var hasHung atomic.Bool
			cause := make(chan error, 1)
			work = func(ctx context.Context) error {
				if !hasHung.Swap(true) {
					leave()
					<-ctx.Done()
					cause <- context.Cause(ctx)
				}
				return ctx.Err()
			}

			_ = client.conn.Invoke(first, "/shop.Orders/Pay", orderRequest("42"), new(wrapperspb.StringValue))
			testwait.Until(t, "a retry that succeeds", func() bool { return client.pay("42", metadata...) == codes.OK })
			wantError(t, <-cause, core.ErrMaxHold)
		})
	}
}
