package connectlock_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

// All methods of the shop take an order's ID and return a text.
type (
	message      = wrapperspb.StringValue
	request      = connect.Request[message]
	response     = connect.Response[message]
	clientStream = connect.ClientStream[message]
)

const methodPay = "/shop.Orders/Pay"

var byOrder = connectlock.Named("order", connectlock.Field("value"))

var protocols = map[string]connect.ClientOption{
	"connect":  connect.WithClientOptions(),
	"grpc":     connect.WithGRPC(),
	"grpc-web": connect.WithGRPCWeb(),
}

func newRequest(text string) *request { return connect.NewRequest(wrapperspb.String(text)) }

func newResponse(text string) *response { return connect.NewResponse(wrapperspb.String(text)) }

// shop is an HTTP/2 server without TLS on a loopback port.
type shop struct {
	*http.ServeMux
	url        string
	httpClient *http.Client
}

func startShop(t testing.TB) *shop {
	t.Helper()
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)

	mux := http.NewServeMux()
	server := httptest.NewUnstartedServer(mux)
	server.Config.Protocols = &h2c
	server.Start()
	transport := &http.Transport{Protocols: &h2c, MaxConnsPerHost: 1}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		server.CloseClientConnections()
		server.Close()
	})
	return &shop{mux, server.URL, &http.Client{Transport: transport}}
}

// startShopInBubble is startShop for a test on a fake clock.
func startShopInBubble(t testing.TB) *shop {
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)

	mux, pipes := http.NewServeMux(), adaptertest.NewPipeListener()
	server := &http.Server{Handler: mux, Protocols: &h2c}
	go func() { _ = server.Serve(pipes) }()
	t.Cleanup(func() { _ = server.Close() })
	return &shop{mux, "http://shop", &http.Client{Transport: &http.Transport{Protocols: &h2c, DialContext: pipes.DialContext}}}
}

func (s *shop) client(method string, opts ...connect.ClientOption) *connect.Client[message, message] {
	return connect.NewClient[message, message](s.httpClient, s.url+method, opts...)
}

func (s *shop) handleUnary(method string, h func(context.Context, *request) (*response, error), interceptors ...connect.Interceptor) {
	s.Handle(method, connect.NewUnaryHandler(method, h, connect.WithInterceptors(interceptors...)))
}

func (s *shop) handleUpload(method string, h func(context.Context, *clientStream) (*response, error), interceptors ...connect.Interceptor) {
	s.Handle(method, connect.NewClientStreamHandler(method, h, connect.WithInterceptors(interceptors...)))
}

// upload sends one message for each ID and returns the status of the stream.
func upload(stream *connect.ClientStreamForClient[message, message], ids ...string) error {
	for _, id := range ids {
		// io.EOF means that the stream has ended. CloseAndReceive returns its status.
		if err := stream.Send(wrapperspb.String(id)); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}
	_, err := stream.CloseAndReceive()
	return err
}

// serverTimeout is an interceptor that sets a deadline, unless it is 0.
type serverTimeout time.Duration

func (d serverTimeout) apply(ctx context.Context) (context.Context, context.CancelFunc) {
	if d == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, time.Duration(d))
}

func (d serverTimeout) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		ctx, cancel := d.apply(ctx)
		defer cancel()
		return next(ctx, req)
	}
}

func (d serverTimeout) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		ctx, cancel := d.apply(ctx)
		defer cancel()
		return next(ctx, conn)
	}
}

func (serverTimeout) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// rejectionDetails returns the reason and the retry delay of a rejection, or zero values for other errors.
func rejectionDetails(err error) (reason string, retryAfter time.Duration) {
	var connectErr *connect.Error
	if !errors.As(err, &connectErr) {
		return "", 0
	}
	for _, detail := range connectErr.Details() {
		switch value, _ := detail.Value(); value := value.(type) {
		case *errdetails.ErrorInfo:
			if value.Domain == connectlock.ErrorDomain {
				reason = value.Reason
			}
		case *errdetails.RetryInfo:
			retryAfter = value.RetryDelay.AsDuration()
		}
	}
	return reason, retryAfter
}

func wantRejection(t testing.TB, err error, code connect.Code, reason string) {
	t.Helper()
	if got, _ := rejectionDetails(err); connect.CodeOf(err) != code || got != reason {
		t.Errorf("got %v with reason %q, want %v with reason %q", err, got, code, reason)
	}
}

// holdKey holds key until the test ends.
func holdKey(t testing.TB, locks *core.Locks, key string) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(context.Background(), key)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = lease.Release(context.Background()) })
	return lease
}
