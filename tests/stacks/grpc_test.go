package stacks_test

import (
	"context"
	"net"
	"testing"

	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/recovery"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/selector"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	shop "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
)

// With go-grpc-middleware, recovery sees a panic, the key is free afterwards, and a selector
// restricts the lock to some methods.
func TestGRPCMiddleware_RecoveryAndSelector(t *testing.T) {
	locks := locktest.New(t)
	key := func(context.Context, any) (string, error) { return "order:42", nil }
	onlyUnary := selector.MatchFunc(func(_ context.Context, c interceptors.CallMeta) bool { return c.Method == "UnaryCall" })
	client := serveGRPC(t, grpc.ChainUnaryInterceptor(
		recovery.UnaryServerInterceptor(),
		selector.UnaryServerInterceptor(grpclock.UnaryServerInterceptor(key, grpclock.WithLocker(locks)), onlyUnary)))

	for range 2 {
		if _, err := client.UnaryCall(t.Context(), &shop.SimpleRequest{}); status.Code(err) != codes.Unknown {
			t.Errorf("a handler that panics: %v", err)
		}
	}
	lease, err := locks.Acquire(t.Context(), "order:42")
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Release(context.Background())
	if _, err := client.UnaryCall(t.Context(), &shop.SimpleRequest{}); status.Code(err) != codes.Aborted {
		t.Errorf("while it is held: %v", err)
	}
	if _, err := client.EmptyCall(t.Context(), &shop.Empty{}); err != nil {
		t.Errorf("a method that is not locked: %v", err)
	}
}

type panickingService struct {
	shop.UnimplementedTestServiceServer
}

func (panickingService) UnaryCall(context.Context, *shop.SimpleRequest) (*shop.SimpleResponse, error) {
	panic("in the handler")
}

func (panickingService) EmptyCall(context.Context, *shop.Empty) (*shop.Empty, error) {
	return &shop.Empty{}, nil
}

func serveGRPC(t *testing.T, opts ...grpc.ServerOption) shop.TestServiceClient {
	t.Helper()
	return serveService(t, panickingService{}, opts...)
}

func serveService(t *testing.T, handler shop.TestServiceServer, opts ...grpc.ServerOption) shop.TestServiceClient {
	t.Helper()
	server := grpc.NewServer(opts...)
	shop.RegisterTestServiceServer(server, handler)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return shop.NewTestServiceClient(conn)
}
