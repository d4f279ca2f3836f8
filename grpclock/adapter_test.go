package grpclock_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

var suiteAdapters = map[string]adaptertest.Adapter{
	"unary": {Serve: func(t *testing.T, s adaptertest.Service) adaptertest.Call {
		shop := startSuiteShop(t, s, grpclock.Named("order", byOrder))
		return func(ctx context.Context, op, id string) adaptertest.Result {
			text, replayed, err := shop.callForText(ctx, operations[op], order(id))
			got := toResult(err)
			got.Text, got.Replayed = text, replayed
			return got
		}
	}},
	"stream by its first message": {Streams: true, Serve: func(t *testing.T, s adaptertest.Service) adaptertest.Call {
		shop := startSuiteShop(t, s, grpclock.Named("order", byOrder))
		return func(ctx context.Context, op, id string) adaptertest.Result {
			return toResult(waitForEnd(shop.openStream(ctx, streams[op], order(id))))
		}
	}},
	"stream by its metadata": {Streams: true, Serve: func(t *testing.T, s adaptertest.Service) adaptertest.Call {
		shop := startSuiteShop(t, s, grpclock.Named("order", grpclock.Metadata("order-id")))
		return func(ctx context.Context, op, id string) adaptertest.Result {
			ctx = metadata.AppendToOutgoingContext(ctx, "order-id", id)
			return toResult(waitForEnd(shop.openStream(ctx, streams[op], `{}`)))
		}
	}},
}

var (
	operations = map[string]string{"pay": methodPay, "cancel": methodCancel}
	streams    = map[string]string{"pay": methodFollow, "cancel": methodUnfollow}
)

// startSuiteShop starts a shop that implements s.
func startSuiteShop(t *testing.T, s adaptertest.Service, key grpclock.KeyFunc) *shop {
	handle := func(ctx context.Context) error {
		method, _ := grpc.Method(ctx)
		op := "pay"
		if method == methodCancel || method == methodUnfollow {
			op = "cancel"
		}
		err := s.Handle(ctx, op)
		if errors.Is(err, adaptertest.ErrFailed) {
			return status.Error(codes.FailedPrecondition, err.Error())
		}
		return err
	}
	withDeadline := func(ctx context.Context) (context.Context, context.CancelFunc) {
		if s.Deadline == 0 {
			return ctx, func() {}
		}
		return context.WithTimeout(ctx, s.Deadline)
	}
	o := s.Options
	opts := []grpclock.Option{grpclock.WithAcquire(o.Acquire...), grpclock.WithCooldown(o.Cooldown),
		grpclock.WithRetryAfter(o.RetryAfter), grpclock.WithAllowDegraded(!o.RefuseDegraded), grpclock.WithReplay(o.Replay)}
	if o.MaxReplay > 0 {
		opts = append(opts, grpclock.WithMaxReplay(o.MaxReplay))
	}
	if o.Locker != nil {
		opts = append(opts, grpclock.WithLocker(o.Locker))
	}
	if o.FailOpen {
		opts = append(opts, grpclock.WithFailOpen())
	}
	if o.OptionalKey {
		key = grpclock.Optional(key)
	}
	if o.PerRoute {
		opts = append(opts, grpclock.WithPerMethod())
	}
	start := startServer
	if s.InBubble {
		start = startServerInBubble
	}
	var runs atomic.Int32
	return start(t, handlers{
		reply: func() string { return fmt.Sprintf("run %d", runs.Add(1)) },
		unary: func(ctx context.Context, _ *dynamicpb.Message) error { return handle(ctx) },
		stream: func(ss grpc.ServerStream) error {
			if err := receive(ss); err != nil {
				return err
			}
			return handle(ss.Context())
		},
	}, []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(
			recoverUnary,
			func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
				ctx, cancel := withDeadline(ctx)
				defer cancel()
				return h(ctx, req)
			},
			grpclock.UnaryServerInterceptor(key, opts...)),
		grpc.ChainStreamInterceptor(
			recoverStream,
			func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
				ctx, cancel := withDeadline(ss.Context())
				defer cancel()
				return h(srv, streamWithContext{ss, ctx})
			},
			grpclock.StreamServerInterceptor(key, opts...)),
	})
}

// streamWithContext replaces the context of a stream.
type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

func (s streamWithContext) Context() context.Context { return s.ctx }

var reasons = map[string]admit.Reason{
	grpclock.ReasonBusy:        admit.Busy,
	grpclock.ReasonCompleted:   admit.Completed,
	grpclock.ReasonMismatch:    admit.Mismatch,
	grpclock.ReasonInvalidKey:  admit.BadKey,
	grpclock.ReasonUnavailable: admit.Unavailable,
	grpclock.ReasonWaitEnded:   admit.Deadline,
	grpclock.ReasonMisuse:      admit.Misuse,
	grpclock.ReasonLeaseLost:   admit.LeaseLost,
}

// toResult converts a status for the shared suite.
func toResult(err error) (a adaptertest.Result) {
	if err == nil {
		return a
	}
	a.RetryAfter = max(retryInfo(err), 0)
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			a.Reason = reasons[info.Reason]
		}
	}
	a.Failed = a.Reason == 0
	return a
}

func forEachContract(t *testing.T, run func(adaptertest.Contract, *testing.T)) {
	for name, adapter := range suiteAdapters {
		t.Run(name, func(t *testing.T) {
			run(adaptertest.Contract{Adapter: adapter, MarkFailed: grpclock.MarkFailed, MarkDone: grpclock.MarkDone}, t)
		})
	}
}

// Importing the adapter links no other framework.
func TestLinks(t *testing.T) {
	adaptertest.WantNoLinks(t, adaptertest.Gin, adaptertest.Echo, adaptertest.Chi, adaptertest.OpenTelemetry,
		adaptertest.Breaker, adaptertest.Miniredis, "testing", "github.com/grpc-ecosystem/go-grpc-middleware",
		"github.com/latchkit/latchkit/httplock", "github.com/latchkit/latchkit/internal/admit/web")
}
