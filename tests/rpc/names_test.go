package rpc

import (
	"context"
	"slices"
	"testing"

	"connectrpc.com/connect"
	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/otellock"
)

// An rpcAdapter has the key functions of one adapter.
type rpcAdapter[Key ~func(context.Context, any) (string, error)] struct {
	field, metadata func(string) Key
	asInt, optional func(Key) Key
	named           func(string, Key) Key
	join            func(...Key) Key
	perMethod       func(map[string]Key) Key

	// serve starts a server that speaks the gRPC protocol, and returns its address.
	serve func(t *testing.T, key Key, locks core.Locker, opts ...core.Option) string
}

func TestName_GRPC(t *testing.T) {
	t.Parallel()
	rpcAdapter[grpclock.KeyFunc]{
		grpclock.Field, grpclock.Metadata, grpclock.Int, grpclock.Optional, grpclock.Named, grpclock.Join, grpclock.PerMethod,
		func(t *testing.T, key grpclock.KeyFunc, locks core.Locker, opts ...core.Option) string {
			options := []grpclock.Option{grpclock.WithLocker(locks), grpclock.WithAcquire(opts...)}
			return serveGRPC(t, newGRPCServer(lockConfig{}, pay,
				grpc.UnaryInterceptor(grpclock.UnaryServerInterceptor(key, options...)),
				grpc.StreamInterceptor(grpclock.StreamServerInterceptor(key, options...))))
		},
	}.testNames(t)
}

func TestName_Connect(t *testing.T) {
	t.Parallel()
	rpcAdapter[connectlock.KeyFunc]{
		connectlock.Field, connectlock.Header, connectlock.Int, connectlock.Optional, connectlock.Named, connectlock.Join, connectlock.PerMethod,
		func(t *testing.T, key connectlock.KeyFunc, locks core.Locker, opts ...core.Option) string {
			lock := connectlock.NewInterceptor(key, connectlock.WithLocker(locks), connectlock.WithAcquire(opts...))
			return serveHTTP(t, newConnectHandler(lockConfig{}, pay, connect.WithInterceptors(lock)))
		},
	}.testNames(t)
}

// testNames makes a unary call and opens a stream under each kind of key.
func (a rpcAdapter[Key]) testNames(t *testing.T) {
	order, tenant := a.field("payload.body"), a.metadata("X-Tenant")
	own := Key(func(context.Context, any) (string, error) { return "user:ada", nil })
	byMethod := a.perMethod(map[string]Key{unaryMethod: a.named("order", order), streamMethod: tenant})

	for _, c := range []struct {
		title         string
		key           Key
		option        core.Option
		unary, stream string
	}{
		{"Field", a.optional(a.asInt(order)), nil, "payload.body", "payload.body"},
		{"Named", a.named("order", order), nil, "order", "order"},
		{"Join", a.join(tenant, own, order), nil, "x-tenant,payload.body", "x-tenant,payload.body"},
		{"PerMethod", byMethod, nil, "order", "x-tenant"},
		{"PerMethod in a Join", a.join(tenant, a.optional(a.asInt(byMethod))), nil, "x-tenant,order", "x-tenant,x-tenant"},
		{"Named PerMethod", a.named("cart", byMethod), nil, "cart", "cart"},
		{"own function", a.perMethod(map[string]Key{unaryMethod: own, streamMethod: order}), nil, "unnamed", "payload.body"},
		{"own name", byMethod, core.WithName("checkout"), "checkout", "checkout"},
	} {
		t.Run(c.title, func(t *testing.T) {
			recorder := tracetest.NewSpanRecorder()
			tracer := otellock.New(otellock.WithTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))))
			client := grpcClient(t, a.serve(t, c.key, locktest.New(t, core.WithTracer(tracer)), c.option))

			ctx := metadata.AppendToOutgoingContext(t.Context(), "x-tenant", "7")
			if unary, stream := client.unary(ctx, "42"), client.stream(ctx, "42"); unary.code != codes.OK || stream.code != codes.OK {
				t.Fatalf("the calls got %+v and %+v, want OK", unary, stream)
			}

			var got []string
			for _, span := range recorder.Ended() {
				attributes := attribute.NewSet(span.Attributes()...)
				if name, _ := attributes.Value("latchkit.name"); span.Name() == "lock.acquire" {
					got = append(got, name.AsString())
				}
			}
			if want := []string{c.unary, c.stream}; !slices.Equal(got, want) {
				t.Errorf("the locks have the names %q, want %q", got, want)
			}
		})
	}
}
