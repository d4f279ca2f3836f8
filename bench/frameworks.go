package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"

	"connectrpc.com/connect"
	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	"github.com/labstack/echo/v4"
	"github.com/valyala/fasthttp"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/httplock"
)

// framework is a web or RPC framework with its adapter.
type framework struct {
	name      string
	hasRouter bool
	// serve sets up a service with this many routes, locked through locker unless that is nil. It
	// returns a function that serves one request for order 42, without a network.
	serve func(locker core.Locker, routes int) (request func())
}

var frameworks = []framework{
	{"gin", true, serveGin},
	{"echo", true, serveEcho},
	{"fiber", true, serveFiber},
	{"net/http", true, serveNetHTTP},
	{"gRPC", false, serveGRPC},
	{"connect", false, serveConnect},
}

// routePrefixes returns the first segments of n routes. Requests go to the last one, which is the
// worst case for anything that scans the routes.
func routePrefixes(n int) []string { return append(numberedKeys("/route", n-1), "/orders") }

func newGin() *gin.Engine {
	gin.SetMode(gin.ReleaseMode)
	return gin.New()
}

func serveGin(locker core.Locker, routes int) func() {
	r := newGin()
	if locker != nil {
		r.Use(ginlock.ByParam("order", ginlock.WithLocker(locker)))
	}
	for _, prefix := range routePrefixes(routes) {
		r.POST(prefix+"/:order", func(c *gin.Context) { c.Status(http.StatusCreated) })
	}
	return postOrder(r, http.StatusCreated)
}

func serveEcho(locker core.Locker, routes int) func() {
	e := echo.New()
	if locker != nil {
		e.Use(echolock.ByParam("order", echolock.WithLocker(locker)))
	}
	for _, prefix := range routePrefixes(routes) {
		e.POST(prefix+"/:order", func(c echo.Context) error { return c.NoContent(http.StatusCreated) })
	}
	return postOrder(e, http.StatusCreated)
}

func serveFiber(locker core.Locker, routes int) func() {
	app := fiber.New()
	pay := func(c fiber.Ctx) error {
		c.Status(http.StatusCreated)
		return nil
	}
	for _, prefix := range routePrefixes(routes) {
		if locker == nil {
			app.Post(prefix+"/:order", pay)
		} else {
			app.Post(prefix+"/:order", fiberlock.ByParam("order", fiberlock.WithLocker(locker)), pay)
		}
	}

	handle, request := app.Handler(), new(fasthttp.RequestCtx)
	request.Request.Header.SetMethod(http.MethodPost)
	request.Request.SetRequestURI("/orders/42")
	return func() {
		request.Response.Reset()
		request.ResetUserValues() // as the server does between requests
		handle(request)
		checkStatus(request.Response.StatusCode(), http.StatusCreated)
	}
}

func serveNetHTTP(locker core.Locker, routes int) func() {
	var handler http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) })
	if locker != nil {
		handler = httplock.ByParam("order", httplock.WithLocker(locker))(handler)
	}

	mux := http.NewServeMux()
	for _, prefix := range routePrefixes(routes) {
		mux.Handle("POST "+prefix+"/{order}", handler)
	}
	return postOrder(mux, http.StatusCreated)
}

// serveGRPC calls the interceptor as a service's generated code does.
func serveGRPC(locker core.Locker, _ int) func() {
	interceptor := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		return handler(ctx, req)
	}
	if locker != nil {
		interceptor = grpclock.UnaryServerInterceptor(grpclock.Named("order", grpclock.Field("value")), grpclock.WithLocker(locker))
	}

	order, info := wrapperspb.String("42"), &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"}
	pay := grpc.UnaryHandler(func(context.Context, any) (any, error) { return order, nil })
	return func() {
		_, err := interceptor(context.Background(), order, info, pay)
		check(err)
	}
}

func serveConnect(locker core.Locker, _ int) func() {
	order := wrapperspb.String("42")
	request, response := connect.NewRequest(order), connect.NewResponse(order)
	pay := connect.UnaryFunc(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return response, nil })
	if locker != nil {
		pay = connectlock.NewInterceptor(connectlock.Named("order", connectlock.Field("value")), connectlock.WithLocker(locker)).WrapUnary(pay)
	}

	return func() {
		_, err := pay(context.Background(), request)
		check(err)
	}
}

// postOrder returns a function that has handler serve POST /orders/42, and checks the status.
func postOrder(handler http.Handler, want int) func() {
	w, r := &statusWriter{header: http.Header{}}, httptest.NewRequest(http.MethodPost, "/orders/42", nil)
	return func() {
		clear(w.header)
		w.status = 0
		handler.ServeHTTP(w, r)
		checkStatus(w.status, want)
	}
}

func checkStatus(got, want int) {
	if got != want {
		panic(fmt.Sprintf("got status %d, want %d", got, want))
	}
}

// statusWriter is a ResponseWriter that discards the body.
type statusWriter struct {
	header http.Header
	status int
}

func (w *statusWriter) Header() http.Header         { return w.header }
func (w *statusWriter) Write(p []byte) (int, error) { return len(p), nil }
func (w *statusWriter) WriteHeader(status int)      { w.status = status }
