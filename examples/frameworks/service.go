package main

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"runtime/debug"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"
	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/otellock"
)

// newLocks creates the engine of all three frameworks. Spans go to OpenTelemetry's global provider.
// Give rdb DialerRetries: 1. Every engine and instance needs the same prefix, such as "shop:lock:",
// or they do not exclude each other.
//
// During an outage locks are local, so duplicates on different instances can both run. A wrong address
// looks like an outage, so run the start-up check on an engine without the fallback. "On Redis" in
// docs/production.md has that engine, jobLocks, which jobs need too, and the page has the shutdown.
func newLocks(rdb redis.UniversalClient, prefix string) (*core.Locks, error) {
	backend := fallback.Wrap(core.Redis(rdb), fallback.WithMaxMemory(64<<20))
	locks, err := core.New(backend, core.WithPrefix(prefix), core.WithTracer(otellock.New()))
	if err != nil {
		return nil, err
	}
	core.SetDefault(locks)
	return locks, nil
}

// service takes payments through gin, echo and gRPC. They exclude each other because all three name
// the key "order", as in order:42. Its ids are text. If you parse yours, wrap each key function in Int
// or UUID, or 042 and 42 get different locks.
//
// Each lock has WithDetached. Otherwise a client that times out would cancel its payment after the
// charge, and its retry would charge again.
type service struct {
	// mayPay runs before the lock, so that nobody can lock another user's order. It guards every HTTP
	// route, health checks too, and gets an empty order for one without the parameter :order.
	mayPay func(ctx context.Context, authorization, order string) bool

	// payIfUnpaid runs under the lock, and must stop when ctx ends. A later duplicate runs too, so it
	// reads the order itself, and checks that it is still unpaid.
	payIfUnpaid func(ctx context.Context, order string) error
}

// pay sets a deadline, because a lock is renewed for as long as its handler runs, and a client
// cannot end a detached handler. A handler that you add needs a deadline too, and in gin and echo it
// must log its own errors.
func (s service) pay(ctx context.Context, order string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	err := s.payIfUnpaid(ctx, order)
	if err != nil {
		slog.ErrorContext(ctx, "payment failed", "order", order, "error", err)
	}
	return err
}

func (s service) newGinServer() *http.Server  { return newHTTPServer(s.newGinRouter()) }
func (s service) newEchoServer() *http.Server { return newHTTPServer(s.newEchoRouter()) }

func (s service) newGinRouter() *gin.Engine {
	auth := func(c *gin.Context) {
		if !s.mayPay(c.Request.Context(), c.GetHeader("Authorization"), c.Param("order")) {
			c.AbortWithStatus(http.StatusForbidden)
		}
	}
	pay := func(c *gin.Context) {
		if err := s.pay(c.Request.Context(), c.Param("order")); err != nil {
			c.Status(http.StatusInternalServerError)
			_ = c.Error(err)
			return
		}
		c.String(http.StatusOK, "paid")
	}

	r := gin.New()
	r.Use(gin.Recovery(), auth)

	// A route that you add needs the lock too if it changes the order.
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithDetached()), pay)
	return r
}

func (s service) newEchoRouter() *echo.Echo {
	auth := func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			order, err := echoOrder(c)
			if err != nil || !s.mayPay(c.Request().Context(), c.Request().Header.Get("Authorization"), order) {
				return echo.ErrForbidden
			}
			return next(c)
		}
	}
	pay := func(c echo.Context) error {
		order, err := echoOrder(c)
		if err != nil {
			return err
		}
		if err := s.pay(c.Request().Context(), order); err != nil {
			return err
		}
		return c.String(http.StatusOK, "paid")
	}

	e := echo.New()
	e.Use(middleware.Recover(), auth)

	// A route that you add needs the lock too if it changes the order.
	e.POST("/orders/:order/pay", pay, echolock.ByParam("order", echolock.WithDetached()))
	return e
}

// echoOrder returns the id that ByParam locks. echo leaves it escaped if the URL has a RawPath.
func echoOrder(c echo.Context) (string, error) {
	if c.Request().URL.RawPath != "" {
		return url.PathUnescape(c.Param("order"))
	}
	return c.Param("order"), nil
}

// newHTTPServer starts a span for each request. The timeouts keep a slow client from holding a lock for long.
func newHTTPServer(routes http.Handler) *http.Server {
	return &http.Server{Handler: otelhttp.NewHandler(routes, "shop"), ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second}
}

// These stand for generated code. The order's id is the field "value" of the request.
type (
	payRequest = wrapperspb.StringValue
	payReply   = wrapperspb.StringValue
)

// newGRPCServer returns a server on which the caller registers s.
func (s service) newGRPCServer() *grpc.Server {
	// This denies every request that is not a payRequest, health checks too, so add yours.
	auth := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		payment, isPayment := req.(*payRequest)
		authorization := metadata.ValueFromIncomingContext(ctx, "authorization")
		if !isPayment || len(authorization) != 1 || !s.mayPay(ctx, authorization[0], payment.GetValue()) {
			return nil, status.Error(codes.PermissionDenied, "not allowed")
		}
		return next(ctx, req)
	}

	// This locks every unary method of yours, so each request needs the field "value". Once you have
	// reads, or requests without an order, give WithMethods every method that changes an order, or use
	// PerMethod if the fields differ. Use the generated constants, because a wrong name locks nothing.
	order := grpclock.Named("order", grpclock.Field("value"))
	lock := grpclock.UnaryServerInterceptor(order, grpclock.WithDetached())
	return grpc.NewServer(grpc.StatsHandler(otelgrpc.NewServerHandler()),
		grpc.ChainUnaryInterceptor(hideFailures, auth, lock), grpc.ChainStreamInterceptor(denyStreams))
}

// denyStreams denies every stream, reflection too. Unary interceptors do not run for a stream, so it
// needs its own authorization and recovery. "Streams" in docs/rpc.md has its lock.
func denyStreams(any, grpc.ServerStream, *grpc.StreamServerInfo, grpc.StreamHandler) error {
	return status.Error(codes.PermissionDenied, "streams are not allowed")
}

// hideFailures logs and replaces a panic, or an error without a status. grpc-go would let the first
// end the process, and send the text of the second to the client. A context's error keeps its code.
// A status passes unchanged and is not logged, even a wrapped one from another service.
func hideFailures(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (reply any, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			slog.ErrorContext(ctx, "handler panicked", "panic", cause, "stack", string(debug.Stack()))
			err = status.Error(codes.Internal, "internal error")
		}
	}()

	reply, err = next(ctx, req)
	if _, hasStatus := status.FromError(err); !hasStatus {
		slog.ErrorContext(ctx, "call failed", "method", info.FullMethod, "error", err)
		return nil, status.Error(status.FromContextError(err).Code(), "the call has failed")
	}
	return reply, err
}

// Pay is the gRPC method.
func (s service) Pay(ctx context.Context, req *payRequest) (*payReply, error) {
	if err := s.pay(ctx, req.GetValue()); err != nil {
		return nil, err
	}
	return &payReply{Value: "paid"}, nil
}
