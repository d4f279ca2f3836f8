package main

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/latchkit/latchkit/examples/internal/demo/rpc"
	"github.com/latchkit/latchkit/ginlock"
	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// traceHeader returns the trace ID to the client.
const traceHeader = "Trace-Id"

// newShop returns the shop's HTTP server. Its payments go to the replicas of the order service in turn.
func newShop(redisAddr string, tp trace.TracerProvider, replicas ...string) (http.Handler, func(), error) {
	locks, closeLocks, err := openLocks(redisAddr, tp)
	if err != nil {
		return nil, nil, err
	}

	var orders []*grpc.ClientConn
	stop := func() {
		for _, conn := range orders {
			conn.Close()
		}
		closeLocks()
	}
	for _, addr := range replicas {
		conn, err := grpc.NewClient(addr,
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithStatsHandler(otelgrpc.NewClientHandler(
				otelgrpc.WithTracerProvider(tp), otelgrpc.WithPropagators(propagation.TraceContext{}))))
		if err != nil {
			stop()
			return nil, nil, err
		}
		orders = append(orders, conn)
	}

	gin.SetMode(gin.ReleaseMode)
	router := gin.New()
	user := func(*gin.Context) (string, error) { return "ada", nil } // a real shop authenticates its users
	router.Use(nameSpan, ginlock.Idempotency(user, time.Minute, ginlock.WithLocker(locks)))
	var requests atomic.Uint32
	router.POST("/orders/:order/pay", func(c *gin.Context) {
		replica := orders[(int(requests.Add(1))-1)%len(orders)]
		receipt, err := rpc.Call(c.Request.Context(), replica, methodPay, c.Param("order"))
		if err != nil {
			c.String(http.StatusBadGateway, err.Error())
			return
		}
		c.String(http.StatusOK, receipt)
	})
	handler := otelhttp.NewHandler(router, "request",
		otelhttp.WithTracerProvider(tp), otelhttp.WithPropagators(propagation.TraceContext{}))
	return handler, stop, nil
}

// nameSpan names the server span after its route, which otelhttp cannot know outside the router.
func nameSpan(c *gin.Context) {
	span := trace.SpanFromContext(c.Request.Context())
	span.SetName(c.Request.Method + " " + c.FullPath())
	c.Header(traceHeader, span.SpanContext().TraceID().String())
}
