package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/examples/internal/demo/rpc"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// methodCancel stands for a method that a user adds to a copy of the service.
const methodCancel = "/shop.v1.Orders/Cancel"

// connectTo serves until the test ends, and returns a connection to server.
func connectTo(t *testing.T, server *grpc.Server) *grpc.ClientConn {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.GracefulStop)

	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// addMethod serves a method that returns result. The returned function calls it as the customer.
func addMethod(t *testing.T, method string, result error) func(order string) error {
	t.Helper()
	server := newOrders().service().newGRPCServer()
	rpc.Register(server, method, func(context.Context, string) (string, error) { return "done", result })
	conn := connectTo(t, server)

	return func(order string) error {
		_, err := rpc.Call(metadata.AppendToOutgoingContext(t.Context(), "authorization", customer), conn, method, order)
		return err
	}
}

func TestAddedMethod_IsLocked(t *testing.T) {
	orders := newOrders()
	payer := startService(t, orders.service())[0]

	for _, method := range []string{"/shop.v1.Orders/Pay", methodCancel} {
		call := addMethod(t, method, nil)
		during := make(chan error, 1)
		orders.reset(func(context.Context) { during <- call("42") })
		if got := payer.pay(t.Context(), customer, "42"); got != payer.paid {
			t.Fatalf("the payment got %s, want %s", got, payer.paid)
		}

		if got := status.Code(<-during); got != codes.Aborted {
			t.Errorf("%s got %v during the payment, want Aborted", method, got)
		}
		if got := status.Code(call("42")); got != codes.OK {
			t.Errorf("%s got %v after the payment, want OK", method, got)
		}
	}
}

func TestAddedMethod_FailureIsLoggedAndHidden(t *testing.T) {
	startLocks(t)

	for want, failure := range map[codes.Code]error{
		codes.Unknown:          errors.New("no database"),
		codes.DeadlineExceeded: fmt.Errorf("query the database: %w", context.DeadlineExceeded),
		codes.Canceled:         fmt.Errorf("query the database: %w", context.Canceled),
	} {
		log := logtest.Capture(t)
		got := status.Convert(addMethod(t, methodCancel, failure)("42"))
		if got.Code() != want || strings.Contains(got.Message(), "database") {
			t.Errorf("for %q the client got %v, want %v without the cause", failure, got, want)
		}
		if !strings.Contains(log.String(), methodCancel) || !strings.Contains(log.String(), failure.Error()) {
			t.Errorf("for %q the log has %q, want the method and the cause", failure, log)
		}
	}
}

func TestAddedStream_IsDenied(t *testing.T) {
	watch := grpc.StreamDesc{StreamName: "Watch", ServerStreams: true, Handler: func(_ any, stream grpc.ServerStream) error {
		t.Error("the stream's handler has run")
		return stream.SendMsg(&payReply{Value: "paid"})
	}}
	server := newOrders().service().newGRPCServer()
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "shop.Orders", Streams: []grpc.StreamDesc{watch}}, nil)

	stream, err := connectTo(t, server).NewStream(t.Context(), &watch, "/shop.Orders/Watch")
	if err != nil {
		t.Fatal(err)
	}
	if got := status.Code(stream.RecvMsg(new(payReply))); got != codes.PermissionDenied {
		t.Errorf("a caller without credentials got %v, want PermissionDenied", got)
	}
}
