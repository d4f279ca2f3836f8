package compat

import (
	"context"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

const payMethod = "/shop.Shop/Pay"

// 48eb7b7 cannot replay gRPC metadata. It must report such a call as completed, and neither run it
// again nor replay a part of its response.
func TestGRPCMetadata_CompletedInFormat2Release(t *testing.T) {
	t.Parallel()

	binary := buildPeer(t, extract(t, firstWith(redisFormat2)), "main.go", "replay.go")
	d := startDeployment(t, "redis")
	oldAddr := startPeer(t, binary, "old", d.backend, d.addrs).want(t, "ok", "grpc-address", request{}).Value
	newAddr := servePayWithMetadata(t, d.addrs[0])

	for order, c := range map[string]struct {
		code, oldCode codes.Code
		receipt       []string
	}{
		"plain":            {codes.OK, codes.OK, nil},
		"plain, declined":  {codes.FailedPrecondition, codes.FailedPrecondition, nil},
		"header":           {codes.OK, codes.AlreadyExists, []string{"7"}},
		"trailer":          {codes.OK, codes.AlreadyExists, []string{"7"}},
		"header, declined": {codes.FailedPrecondition, codes.AlreadyExists, []string{"7"}},
	} {
		if code, _ := callPay(t, newAddr, order); code != c.code {
			t.Fatalf("%s: the first call got %v, want %v", order, code, c.code)
		}

		code, md := callPay(t, oldAddr, order)
		wantReplay := c.oldCode != codes.AlreadyExists
		if replayed := md["idempotency-replayed"] != nil; code != c.oldCode || replayed != wantReplay {
			t.Errorf("%s: the old process returned %v with %v, want %v", order, code, md, c.oldCode)
		}

		code, md = callPay(t, newAddr, order)
		if code != c.code || md["idempotency-replayed"] == nil || !slices.Equal(md["x-receipt"], c.receipt) {
			t.Errorf("%s: the new process then returned %v with %v", order, code, md)
		}
	}
}

// servePayWithMetadata serves the peer's gRPC method with the working tree, and returns the address.
// The order's ID selects the response.
func servePayWithMetadata(t *testing.T, redisAddr string) string {
	t.Helper()

	client := redis.NewClient(&redis.Options{Addr: redisAddr})
	t.Cleanup(func() { _ = client.Close() })
	locks, err := core.New(core.Redis(client), core.WithPrefix("shop:"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = locks.Close(context.Background()) })

	respond := func(ctx context.Context, req any) (any, error) {
		receipt, declined := metadata.Pairs("x-receipt", "7"), status.Error(codes.FailedPrecondition, "declined")
		switch req.(*wrapperspb.StringValue).GetValue() {
		case "plain, declined":
			return nil, declined
		case "header":
			return wrapperspb.String("paid"), grpc.SetHeader(ctx, receipt)
		case "trailer":
			return wrapperspb.String("paid"), grpc.SetTrailer(ctx, receipt)
		case "header, declined":
			_ = grpc.SetHeader(ctx, receipt) // The replay shows whether it was set.
			return nil, declined
		default:
			return wrapperspb.String("paid"), nil
		}
	}
	pay := func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		var order wrapperspb.StringValue
		if err := decode(&order); err != nil {
			return nil, err
		}
		return intercept(ctx, &order, &grpc.UnaryServerInfo{FullMethod: payMethod}, respond)
	}

	server := grpc.NewServer(grpc.UnaryInterceptor(grpclock.UnaryServerInterceptor(grpclock.Field("value"),
		grpclock.WithLocker(locks), grpclock.WithReplay(time.Minute),
		grpclock.WithSuccess(func(context.Context, any, error) bool { return true }))))
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "shop.Shop", Methods: []grpc.MethodDesc{{MethodName: "Pay", Handler: pay}}}, nil)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// callPay repeats the call while the key is busy. It returns the code, and the header and trailer.
func callPay(t *testing.T, addr, order string) (code codes.Code, md metadata.MD) {
	t.Helper()

	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	testwait.Until(t, "the previous call has released its lock", func() bool {
		var header, trailer metadata.MD
		err := conn.Invoke(t.Context(), payMethod, wrapperspb.String(order), new(wrapperspb.StringValue), grpc.Header(&header), grpc.Trailer(&trailer))
		code, md = status.Code(err), metadata.Join(header, trailer)
		return code != codes.Aborted
	})
	return code, md
}
