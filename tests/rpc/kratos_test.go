package rpc

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-kratos/kratos/v2/middleware"
	"github.com/go-kratos/kratos/v2/transport"
	kgrpc "github.com/go-kratos/kratos/v2/transport/grpc"
	khttp "github.com/go-kratos/kratos/v2/transport/http"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/auth"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/recovery"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
)

// Lock turns a unary interceptor of grpclock into kratos middleware, for gRPC and HTTP.
func Lock(intercept grpc.UnaryServerInterceptor) middleware.Middleware {
	return func(next middleware.Handler) middleware.Handler {
		return func(ctx context.Context, req any) (any, error) {
			tr, _ := transport.FromServerContext(ctx)
			if tr.Kind() == transport.KindHTTP {
				// Let grpclock.Metadata read the HTTP headers.
				md := metadata.MD{}
				for _, name := range tr.RequestHeader().Keys() {
					md.Set(name, tr.RequestHeader().Values(name)...)
				}
				ctx = metadata.NewIncomingContext(ctx, md)
			}
			ctx = grpclock.ContextWithReplyHeader(ctx, tr.ReplyHeader())
			return intercept(ctx, req, &grpc.UnaryServerInfo{FullMethod: tr.Operation()}, grpc.UnaryHandler(next))
		}
	}
}

func TestKratos_RecipeIsDocumented(t *testing.T) { wantDocumented(t, "kratos_test.go", "Lock") }

// wantDocumented checks that docs/rpc.md shows a function exactly as a file of this package has it.
func wantDocumented(t *testing.T, file, function string) {
	t.Helper()
	source, sourceErr := os.ReadFile(file)
	page, pageErr := os.ReadFile("../../docs/rpc.md")
	if sourceErr != nil || pageErr != nil {
		t.Fatal(sourceErr, pageErr)
	}

	_, recipe, _ := strings.Cut(string(source), "\nfunc "+function+"(")
	recipe, _, _ = strings.Cut(recipe, "\n}\n")
	if recipe == "" || !strings.Contains(string(page), recipe) {
		t.Errorf("docs/rpc.md does not show the function %s of %s", function, file)
	}
}

// startKratos serves the service over gRPC and over HTTP. It returns a gRPC client, and a function that
// pays over HTTP.
func startKratos(t *testing.T, lock middleware.Middleware, h handler) (client, func(order string) (int, string, http.Header)) {
	service := grpcService{handle: h}
	grpcServer := kgrpc.NewServer(kgrpc.Middleware(lock), kgrpc.Timeout(waitTimeout))
	pb.RegisterTestServiceServer(grpcServer, service)

	// This is what protoc-gen-go-http generates.
	httpServer := khttp.NewServer(khttp.Middleware(lock), khttp.Timeout(waitTimeout))
	httpServer.Route("/").POST("/orders/{order}/pay", func(ctx khttp.Context) error {
		khttp.SetOperation(ctx, unaryMethod)
		out, err := ctx.Middleware(func(ctx context.Context, req any) (any, error) {
			return service.UnaryCall(ctx, req.(*pb.SimpleRequest))
		})(ctx, &pb.SimpleRequest{Payload: payload(ctx.Vars().Get("order"))})
		if err != nil {
			return err
		}
		return ctx.Result(http.StatusOK, out.(*pb.SimpleResponse))
	})

	httpAddr, httpClient := serveHTTP(t, httpServer), newHTTPClient(t, false)
	return grpcClient(t, serveGRPC(t, grpcServer.Server)), func(order string) (int, string, http.Header) {
		resp, body, err := post(t.Context(), httpClient, "http://"+httpAddr+"/orders/"+order+"/pay")
		if err != nil {
			return 0, err.Error(), nil
		}
		return resp.StatusCode, string(body), resp.Header
	}
}

// kratosStack is a kratos gRPC server for TestStacks. kratos middleware does not cover streams.
func kratosStack(t *testing.T, config lockConfig, h handler) client {
	chain := []middleware.Middleware{
		// Lock is only an adapter from an interceptor to middleware.
		Lock(recovery.UnaryServerInterceptor(panicToStatus)),
		Lock(auth.UnaryServerInterceptor(rememberConnection)),
	}
	if config.locker != nil {
		chain = append(chain, Lock(grpclock.UnaryServerInterceptor(grpcKey, config.grpcOptions()...)))
	}

	server := kgrpc.NewServer(kgrpc.Timeout(2*waitTimeout), kgrpc.Middleware(chain...))
	pb.RegisterTestServiceServer(server, grpcService{handle: h})
	return client{unary: grpcClient(t, serveGRPC(t, server.Server)).unary}
}

func TestKratos_Exclusion(t *testing.T) {
	t.Parallel()
	locks := locktest.New(t)
	c, payOverHTTP := startKratos(t, Lock(grpclock.UnaryServerInterceptor(grpcKey, grpclock.WithLocker(locks))), styles["message"].respond)
	lease, err := locks.Acquire(t.Context(), "order:42")
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Release(t.Context())

	if got := c.unary(t.Context(), "42"); got.code != codes.Aborted || got.reason != grpclock.ReasonBusy {
		t.Errorf("gRPC: %+v", got)
	}
	if code, body, _ := payOverHTTP("42"); code != http.StatusConflict || !strings.Contains(body, grpclock.ReasonBusy) {
		t.Errorf("HTTP: %d %s", code, body)
	}
	if code, body, _ := payOverHTTP("43"); code != http.StatusOK {
		t.Errorf("HTTP, another order: %d %s", code, body)
	}
}

// A call whose gRPC client timed out is replayed over gRPC and over HTTP.
func TestKratos_Replay(t *testing.T) {
	t.Parallel()
	var runs atomic.Int32
	finish := make(chan struct{})
	config := lockConfig{locker: locktest.New(t), replay: time.Hour, wait: waitTimeout}
	lock := Lock(grpclock.UnaryServerInterceptor(grpclock.Metadata("idempotency-key"), config.grpcOptions()...))
	c, payOverHTTP := startKratos(t, lock, func(c call) (string, error) {
		runs.Add(1)
		<-finish
		if _, hasDeadline := c.ctx.Deadline(); hasDeadline {
			return "", context.DeadlineExceeded
		}
		return "paid", c.ctx.Err()
	})

	withKey := metadata.AppendToOutgoingContext(t.Context(), "idempotency-key", "8e03")
	for timeout := 50 * time.Millisecond; runs.Load() == 0 && timeout < waitTimeout; timeout *= 2 {
		ctx, cancel := context.WithTimeout(withKey, timeout)
		c.unary(ctx, "42")
		cancel()
	}
	close(finish)

	if got := c.unary(withKey, "42"); got != (result{text: "paid", replayed: true}) {
		t.Errorf("gRPC: %+v", got)
	}
	if code, body, _ := payOverHTTP("42"); code != http.StatusOK || !strings.Contains(body, "cGFpZA==") || runs.Load() != 1 {
		t.Errorf("HTTP: %d %s after %d runs", code, body, runs.Load())
	}
	if code, body, _ := payOverHTTP("43"); code != http.StatusBadRequest || !strings.Contains(body, grpclock.ReasonMismatch) {
		t.Errorf("HTTP, another request: %d %s", code, body)
	}
}

// A binary header is raw bytes for a gRPC handler and base64 in HTTP, whichever transport came first.
func TestKratos_BinaryHeader(t *testing.T) {
	t.Parallel()
	const raw, encoded = "\x00\xffz", "AP96"
	config := lockConfig{locker: locktest.New(t), replay: time.Hour, wait: waitTimeout}
	lock := Lock(grpclock.UnaryServerInterceptor(grpcKey, config.grpcOptions()...))
	c, payOverHTTP := startKratos(t, lock, func(c call) (string, error) {
		if c.order == "grpc" {
			return "paid", grpc.SetHeader(c.ctx, metadata.Pairs("sum-bin", raw))
		}
		tr, _ := transport.FromServerContext(c.ctx)
		tr.ReplyHeader().Add("Sum-Bin", c.order)
		return "paid", nil
	})

	c.unary(t.Context(), "grpc")
	payOverHTTP(encoded)
	for _, order := range []string{"grpc", encoded} {
		if code, body, header := payOverHTTP(order); header.Get("Sum-Bin") != encoded || header.Get("Idempotency-Replayed") == "" {
			t.Errorf("%s: got %d %v %s", order, code, header, body)
		}
	}

	payOverHTTP("not_base64")
	if _, body, _ := payOverHTTP("not_base64"); !strings.Contains(body, grpclock.ReasonCompleted) {
		t.Errorf("a value that is not base64: got %s", body)
	}
}

// Reply headers are replayed over both transports, without those of outer middleware.
func TestKratos_ReplyHeader(t *testing.T) {
	t.Parallel()
	var requests, runs atomic.Int32
	requestID := func(next middleware.Handler) middleware.Handler {
		return func(ctx context.Context, req any) (any, error) {
			tr, _ := transport.FromServerContext(ctx)
			tr.ReplyHeader().Set("X-Receipt", "request "+strconv.Itoa(int(requests.Add(1))))
			return next(ctx, req)
		}
	}
	config := lockConfig{locker: locktest.New(t), replay: time.Hour, wait: waitTimeout}
	lock := Lock(grpclock.UnaryServerInterceptor(grpcKey, config.grpcOptions()...))
	c, payOverHTTP := startKratos(t, middleware.Chain(requestID, lock), func(c call) (string, error) {
		runs.Add(1)
		tr, _ := transport.FromServerContext(c.ctx)
		if c.order == "replaces" {
			tr.ReplyHeader().Set("X-Receipt", "a")
		} else {
			tr.ReplyHeader().Add("X-Receipt", "a")
		}
		return "paid", nil
	})

	overGRPC := func(order string) result { return c.unary(t.Context(), order) }
	overHTTP := func(order string) result {
		_, _, header := payOverHTTP(order)
		return result{receipt: strings.Join(header["X-Receipt"], ","), replayed: header.Get("Idempotency-Replayed") == "true"}
	}
	for order, first := range map[string]func(string) result{"grpc": overGRPC, "http": overHTTP} {
		for i, send := range []func(string) result{first, overGRPC, overHTTP} {
			got := send(order)
			if want := fmt.Sprintf("request %d,a", requests.Load()); got.receipt != want || got.replayed != (i > 0) {
				t.Errorf("%s, call %d: got %+v, want the receipt %q", order, i, got, want)
			}
		}
	}

	overGRPC("replaces")
	if got := overGRPC("replaces"); got.reason != grpclock.ReasonCompleted || runs.Load() != 3 {
		t.Errorf("a replaced header: got %+v after %d runs", got, runs.Load())
	}
}
