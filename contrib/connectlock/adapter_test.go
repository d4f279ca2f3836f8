package connectlock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

var suiteAdapters = map[string]adaptertest.Adapter{
	"unary": {Serve: func(t *testing.T, service adaptertest.Service) adaptertest.Call {
		s := startSuiteShop(t, service, byOrder)
		return func(ctx context.Context, op, id string) adaptertest.Result {
			resp, err := s.client("/shop.Orders/"+op).CallUnary(ctx, newRequest(id))
			if err != nil {
				return toResult(err)
			}
			return adaptertest.Result{Text: resp.Msg.Value, Replayed: resp.Header().Get("Idempotency-Replayed") == "true"}
		}
	}},
	"stream by its first message": {Streams: true, Serve: func(t *testing.T, service adaptertest.Service) adaptertest.Call {
		s := startSuiteShop(t, service, byOrder)
		return func(ctx context.Context, op, id string) adaptertest.Result {
			return toResult(upload(s.client("/shop.Uploads/"+op, connect.WithGRPC()).CallClientStream(ctx), id))
		}
	}},
	"stream by its header": {Streams: true, Serve: func(t *testing.T, service adaptertest.Service) adaptertest.Call {
		s := startSuiteShop(t, service, connectlock.Named("order", connectlock.Header("Order-Id")))
		return func(ctx context.Context, op, id string) adaptertest.Result {
			stream := s.client("/shop.Uploads/"+op, connect.WithGRPCWeb()).CallClientStream(ctx)
			stream.RequestHeader().Set("Order-Id", id)
			return toResult(upload(stream, ""))
		}
	}},
}

// Importing the adapter links no other framework.
func TestLinks(t *testing.T) {
	adaptertest.WantNoLinks(t, adaptertest.GRPC, adaptertest.Gin, adaptertest.Echo, adaptertest.Chi, adaptertest.OpenTelemetry,
		adaptertest.Breaker, adaptertest.Miniredis, "testing", "github.com/latchkit/latchkit/internal/admit/web")
}

// startSuiteShop starts a shop that implements service with unary and with client-streaming methods.
func startSuiteShop(t *testing.T, service adaptertest.Service, key connectlock.KeyFunc) *shop {
	o := service.Options
	opts := []connectlock.Option{
		connectlock.WithAcquire(o.Acquire...), connectlock.WithCooldown(o.Cooldown), connectlock.WithReplay(o.Replay),
		connectlock.WithRetryAfter(o.RetryAfter), connectlock.WithAllowDegraded(!o.RefuseDegraded),
	}
	if o.MaxReplay > 0 {
		opts = append(opts, connectlock.WithMaxReplay(o.MaxReplay))
	}
	if o.Locker != nil {
		opts = append(opts, connectlock.WithLocker(o.Locker))
	}
	if o.FailOpen {
		opts = append(opts, connectlock.WithFailOpen())
	}
	if o.OptionalKey {
		key = connectlock.Optional(key)
	}
	if o.PerRoute {
		opts = append(opts, connectlock.WithPerMethod())
	}

	chain := connect.WithHandlerOptions(
		connect.WithRecover(func(_ context.Context, _ connect.Spec, _ http.Header, p any) error {
			return connect.NewError(connect.CodeDataLoss, fmt.Errorf("%v", p))
		}),
		connect.WithInterceptors(serverTimeout(service.Deadline), connectlock.NewInterceptor(key, opts...)))

	start := startShop
	if service.InBubble {
		start = startShopInBubble
	}
	s := start(t)
	var runs atomic.Int32
	for _, op := range []string{"pay", "cancel"} {
		handle := func(ctx context.Context) (*response, error) {
			err := service.Handle(ctx, op)
			if errors.Is(err, adaptertest.ErrFailed) {
				err = connect.NewError(connect.CodeFailedPrecondition, err)
			}
			if err != nil {
				return nil, err
			}
			return newResponse(fmt.Sprint("run ", runs.Add(1))), nil
		}

		unary, stream := "/shop.Orders/"+op, "/shop.Uploads/"+op
		s.Handle(unary, connect.NewUnaryHandler(unary, func(ctx context.Context, _ *request) (*response, error) {
			return handle(ctx)
		}, chain))
		s.Handle(stream, connect.NewClientStreamHandler(stream, func(ctx context.Context, in *clientStream) (*response, error) {
			if !in.Receive() {
				return nil, in.Err()
			}
			return handle(ctx)
		}, chain))
	}
	return s
}

var reasons = map[string]admit.Reason{
	connectlock.ReasonBusy:        admit.Busy,
	connectlock.ReasonCompleted:   admit.Completed,
	connectlock.ReasonMismatch:    admit.Mismatch,
	connectlock.ReasonInvalidKey:  admit.BadKey,
	connectlock.ReasonUnavailable: admit.Unavailable,
	connectlock.ReasonWaitEnded:   admit.Deadline,
	connectlock.ReasonMisuse:      admit.Misuse,
	connectlock.ReasonLeaseLost:   admit.LeaseLost,
}

func toResult(err error) adaptertest.Result {
	reason, retryAfter := rejectionDetails(err)
	return adaptertest.Result{Reason: reasons[reason], RetryAfter: retryAfter, Failed: err != nil && reason == ""}
}

func forEachContract(t *testing.T, run func(adaptertest.Contract, *testing.T)) {
	for name, adapter := range suiteAdapters {
		t.Run(name, func(t *testing.T) {
			run(adaptertest.Contract{Adapter: adapter, MarkFailed: connectlock.MarkFailed, MarkDone: connectlock.MarkDone}, t)
		})
	}
}
