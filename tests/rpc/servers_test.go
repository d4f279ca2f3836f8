// Package rpc tests grpclock and connectlock with real servers, clients and middleware, and against
// each other.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

const (
	unaryMethod  = pb.TestService_UnaryCall_FullMethodName
	streamMethod = pb.TestService_StreamingOutputCall_FullMethodName

	waitTimeout = 20 * time.Second
)

// call is what a handler sees of a call, in either framework.
type call struct {
	ctx   context.Context
	order string

	// Values of a name that ends in "-bin" are raw bytes.
	setHeader, setTrailer func(name, value string) error

	// send sends a message. It is nil in a unary call.
	send func(text string) error

	// These are the functions of the server's adapter.
	errorOf  func(context.Context, error) error
	markDone func(context.Context)

	// newStatus returns a status of the server's framework that wraps cause.
	newStatus func(code codes.Code, cause error) error
}

// causedStatus is a gRPC status that wraps its cause, as a *connect.Error does.
type causedStatus struct {
	code  codes.Code
	cause error
}

func (s causedStatus) Error() string              { return s.cause.Error() }
func (s causedStatus) Unwrap() error              { return s.cause }
func (s causedStatus) GRPCStatus() *status.Status { return status.New(s.code, s.Error()) }

// handler implements both methods. Its text is the response of a unary call.
type handler func(c call) (text string, err error)

// errDeclined is returned to the client as FAILED_PRECONDITION.
var errDeclined = errors.New("declined")

// lockConfig has the options of either adapter. The key is "order:" and the request's payload.
type lockConfig struct {
	locker           core.Locker // nil leaves the server without a lock
	replay, cooldown time.Duration
	wait             time.Duration
	secret           []byte
	acceptsDeclined  bool
	acceptsAll       bool
}

func (c lockConfig) isSuccess(_ context.Context, _ any, err error) bool {
	return err == nil || c.acceptsAll || c.acceptsDeclined && strings.HasSuffix(err.Error(), errDeclined.Error())
}

func (c lockConfig) grpcOptions() []grpclock.Option {
	opts := []grpclock.Option{grpclock.WithLocker(c.locker), grpclock.WithReplay(c.replay), grpclock.WithCooldown(c.cooldown),
		grpclock.WithAcquire(core.WithWait(c.wait)), grpclock.WithSuccess(c.isSuccess)}
	if c.secret != nil {
		opts = append(opts, grpclock.WithOwnerSecret(c.secret))
	}
	return opts
}

func (c lockConfig) connectOptions() []connectlock.Option {
	opts := []connectlock.Option{connectlock.WithLocker(c.locker), connectlock.WithReplay(c.replay), connectlock.WithCooldown(c.cooldown),
		connectlock.WithAcquire(core.WithWait(c.wait)), connectlock.WithSuccess(c.isSuccess)}
	if c.secret != nil {
		opts = append(opts, connectlock.WithOwnerSecret(c.secret))
	}
	return opts
}

var grpcKey = grpclock.Named("order", grpclock.Field("payload.body"))

func payload(text string) *pb.Payload { return &pb.Payload{Body: []byte(text)} }

type grpcService struct {
	pb.UnimplementedTestServiceServer
	handle handler
}

func (s grpcService) run(c call) (string, error) {
	c.setHeader = func(name, value string) error { return grpc.SetHeader(c.ctx, metadata.Pairs(name, value)) }
	c.setTrailer = func(name, value string) error { return grpc.SetTrailer(c.ctx, metadata.Pairs(name, value)) }
	c.errorOf, c.markDone = grpclock.ErrorOf, grpclock.MarkDone
	c.newStatus = func(code codes.Code, cause error) error { return causedStatus{code, cause} }

	text, err := s.handle(c)
	if errors.Is(err, errDeclined) {
		err = status.Error(codes.FailedPrecondition, err.Error())
	}
	return text, err
}

func (s grpcService) UnaryCall(ctx context.Context, req *pb.SimpleRequest) (*pb.SimpleResponse, error) {
	text, err := s.run(call{ctx: ctx, order: string(req.GetPayload().GetBody())})
	if err != nil {
		return nil, err
	}
	return &pb.SimpleResponse{Payload: payload(text)}, nil
}

func (s grpcService) StreamingOutputCall(req *pb.StreamingOutputCallRequest, stream pb.TestService_StreamingOutputCallServer) error {
	_, err := s.run(call{ctx: stream.Context(), order: string(req.GetPayload().GetBody()), send: func(text string) error {
		return stream.Send(&pb.StreamingOutputCallResponse{Payload: payload(text)})
	}})
	return err
}

// newGRPCServer returns a server with the lock inside of the interceptors in outer.
func newGRPCServer(config lockConfig, h handler, outer ...grpc.ServerOption) *grpc.Server {
	if config.locker != nil {
		outer = append(outer,
			grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(grpcKey, config.grpcOptions()...)),
			grpc.ChainStreamInterceptor(grpclock.StreamServerInterceptor(grpcKey, config.grpcOptions()...)))
	}
	server := grpc.NewServer(outer...)
	pb.RegisterTestServiceServer(server, grpcService{handle: h})
	return server
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

// serveGRPC serves until the test ends, and returns the address.
func serveGRPC(t *testing.T, server *grpc.Server) string {
	t.Helper()
	listener := listen(t)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// serveInMemory serves until the test ends, and returns a client. It works in a synctest bubble.
func serveInMemory(t *testing.T, server *grpc.Server, opts ...grpc.DialOption) client {
	listener := bufconn.Listen(1 << 16)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)

	dialer := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })
	return grpcClient(t, "passthrough:///shop", append(opts, dialer)...)
}

// serveHTTP serves HTTP/1.1 and HTTP/2 without TLS until the test ends, and returns the address.
func serveHTTP(t *testing.T, h http.Handler) string {
	server := httptest.NewUnstartedServer(h)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.Listener.Addr().String()
}

// newConnectHandler returns the service with the lock inside of the interceptors in outer. Its
// handlers set metadata through connect.CallInfo.
func newConnectHandler(config lockConfig, h handler, outer ...connect.HandlerOption) http.Handler {
	if config.locker != nil {
		key := connectlock.Named("order", connectlock.Field("payload.body"))
		outer = append(outer, connect.WithInterceptors(connectlock.NewInterceptor(key, config.connectOptions()...)))
	}

	run := func(c call) (string, error) {
		info, _ := connect.CallInfoForHandlerContext(c.ctx)
		c.setHeader, c.setTrailer = headerSetter(info.ResponseHeader()), headerSetter(info.ResponseTrailer())
		c.errorOf, c.markDone = connectlock.ErrorOf, connectlock.MarkDone
		c.newStatus = func(code codes.Code, cause error) error { return connect.NewError(connect.Code(code), cause) }

		text, err := h(c)
		if errors.Is(err, errDeclined) {
			err = connect.NewError(connect.CodeFailedPrecondition, err)
		}
		return text, err
	}

	mux := http.NewServeMux()
	mux.Handle(unaryMethod, connect.NewUnaryHandlerSimple(unaryMethod, func(ctx context.Context, req *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		text, err := run(call{ctx: ctx, order: string(req.GetPayload().GetBody())})
		return &pb.SimpleResponse{Payload: payload(text)}, err
	}, outer...))
	mux.Handle(streamMethod, connect.NewServerStreamHandlerSimple(streamMethod,
		func(ctx context.Context, req *pb.StreamingOutputCallRequest, stream *connect.ServerStream[pb.StreamingOutputCallResponse]) error {
			_, err := run(call{ctx: ctx, order: string(req.GetPayload().GetBody()), send: func(text string) error {
				return stream.Send(&pb.StreamingOutputCallResponse{Payload: payload(text)})
			}})
			return err
		}, outer...))
	return mux
}

func headerSetter(header http.Header) func(name, value string) error {
	return func(name, value string) error {
		if strings.HasSuffix(name, "-bin") {
			value = connect.EncodeBinaryHeader([]byte(value))
		}
		header.Add(name, value)
		return nil
	}
}

// pay responds with a receipt, a header and a binary trailer.
func pay(c call) (string, error) {
	err := errors.Join(c.setHeader("x-receipt", "a"), c.setHeader("x-receipt", "b"), c.setTrailer("x-sum-bin", "\x00\xff"))
	return fmt.Sprintf("paid %s", c.order), err
}

// await returns the next value of c, or fails the test.
func await[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(waitTimeout):
		t.Fatal("timed out")
	}
	return value
}
