package rpc

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats/opentelemetry"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
)

// newPlugin returns grpc-go's OpenTelemetry plugin. With metrics, it wraps the transport stream of
// each unary call.
func newPlugin() grpc.ServerOption {
	meters := sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader()))
	return opentelemetry.ServerOption(opentelemetry.Options{MetricsOptions: opentelemetry.MetricsOptions{MeterProvider: meters}})
}

// opaqueStream has the stream that it wraps in a field that grpclock does not follow.
type (
	opaqueStream struct{ innerStream }
	innerStream  grpc.ServerTransportStream
)

var opaqueWrapper = grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
	return h(grpc.NewContextWithServerTransportStream(ctx, opaqueStream{grpc.ServerTransportStreamFromContext(ctx)}), req)
})

// These times are on the fake clock of synctest.
const (
	chargeTime   = 5 * time.Second
	shortTimeout = time.Second
)

// slowPayment charges at once, and needs chargeTime more to mark its order as paid.
type slowPayment struct {
	charges atomic.Int32
	isPaid  atomic.Bool

	locks   grpc.ServerOption // those of "Replay" in docs/rpc.md
	replays bool
}

func (p *slowPayment) handle(c call) (string, error) {
	if !p.isPaid.Load() {
		p.charges.Add(1)
		select {
		case <-time.After(chargeTime):
		case <-c.ctx.Done():
			return "", c.ctx.Err()
		}
	}

	text, err := pay(c) // returns the error of grpc.SetHeader
	p.isPaid.Store(err == nil)
	return text, err
}

// serve returns a function that pays one order, always with the same idempotency key.
func (p *slowPayment) serve(t *testing.T, chain ...grpc.ServerOption) func(context.Context) result {
	client := serveInMemory(t, newGRPCServer(lockConfig{}, p.handle, chain...))
	return func(ctx context.Context) result {
		return client.unary(metadata.AppendToOutgoingContext(ctx, "idempotency-key", "a"), "42")
	}
}

// runDetached runs test in a synctest bubble, once for each option that detaches a handler.
func runDetached(t *testing.T, name string, test func(*testing.T, *slowPayment)) {
	for optionName, option := range map[string]grpclock.Option{
		"WithReplay":   grpclock.WithReplay(time.Hour),
		"WithDetached": grpclock.WithDetached(),
	} {
		t.Run(name+"/"+optionName, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locker := grpclock.WithLocker(locktest.New(t))
				test(t, &slowPayment{replays: optionName == "WithReplay", locks: grpc.ChainUnaryInterceptor(
					grpclock.UnaryServerInterceptor(grpclock.Metadata("idempotency-key"), locker, option),
					grpclock.UnaryServerInterceptor(grpcKey, locker))})
			})
		})
	}
}

func TestPlugin_HandlerOutlivesItsClient(t *testing.T) {
	type chain = []grpc.ServerOption
	for name, around := range map[string]func(locks grpc.ServerOption) chain{
		"before the locks":         func(locks grpc.ServerOption) chain { return chain{newPlugin(), locks} },
		"twice before them":        func(locks grpc.ServerOption) chain { return chain{newPlugin(), newPlugin(), locks} },
		"after them":               func(locks grpc.ServerOption) chain { return chain{locks, newPlugin()} },
		"other wrapper after them": func(locks grpc.ServerOption) chain { return chain{locks, opaqueWrapper} },
	} {
		for behavior, firstCode := range map[clientBehavior]codes.Code{timesOut: codes.DeadlineExceeded, hangsUp: codes.Canceled} {
			runDetached(t, name+"/"+string(behavior), func(t *testing.T, p *slowPayment) {
				send := p.serve(t, around(p.locks)...)

				first, hangUp := context.WithCancel(t.Context())
				defer hangUp()
				if behavior == hangsUp {
					time.AfterFunc(shortTimeout, hangUp)
				} else {
					first = withTimeout(t, shortTimeout)
				}
				if got := send(first); got.code != firstCode {
					t.Errorf("the first call got %v, want %v", got.code, firstCode)
				}
				time.Sleep(chargeTime)

				want := paid("42")
				want.replayed = p.replays
				if got := send(t.Context()); got != want || p.charges.Load() != 1 {
					t.Errorf("the retry got %+v after %d charges, want %+v after 1", got, p.charges.Load(), want)
				}
			})
		}
	}
}

func TestPlugin_HandlerEndsAtTheServersDeadline(t *testing.T) {
	timeout := grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		ctx, cancel := context.WithTimeout(ctx, shortTimeout)
		defer cancel()
		return h(ctx, req)
	})

	for name, outer := range map[string][]grpc.ServerOption{
		"set before the plugin": {timeout, newPlugin()},
		"set after the plugin":  {newPlugin(), timeout},
		"other wrapper":         {opaqueWrapper, timeout},
	} {
		runDetached(t, name, func(t *testing.T, p *slowPayment) {
			send := p.serve(t, append(outer, p.locks)...)
			for client, ctx := range map[string]context.Context{"no deadline": t.Context(), "a later deadline": withTimeout(t, time.Minute)} {
				start := time.Now()
				if got := send(ctx); got.code != codes.DeadlineExceeded || time.Since(start) != shortTimeout {
					t.Errorf("a client with %s got %v after %v, want DeadlineExceeded after %v", client, got.code, time.Since(start), shortTimeout)
				}
			}
		})
	}
}

func withTimeout(t *testing.T, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}
