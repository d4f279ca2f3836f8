// Frameworks is one service that locks its orders in gin, echo and gRPC, with spans and a fallback.
// service.go is the part to copy. The other files send it requests, with Redis and without.
//
//	go run ./examples/frameworks                        on an embedded Redis
//	go run ./examples/frameworks -redis localhost:6379  on a real one, which keeps running
package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/examples/internal/demo/link"
)

func main() {
	// The libraries would log the outage that this program causes on purpose.
	slog.SetLogLoggerLevel(slog.LevelError + 1)
	logging.Disable()

	demo.Main(run)
}

func run(ctx context.Context, out io.Writer, redisAddr string) error {
	gin.SetMode(gin.ReleaseMode)
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans), sdktrace.WithSampler(sdktrace.AlwaysSample()),
		sdktrace.WithResource(resource.NewSchemaless(attribute.String("service.name", "shop")))))

	network, err := link.Start(redisAddr)
	if err != nil {
		return err
	}
	defer network.Close()

	rdb := redis.NewClient(&redis.Options{Addr: network.Addr(), DialerRetries: 1})
	defer rdb.Close()
	if err := rdb.Ping(ctx).Err(); err != nil {
		return fmt.Errorf("ping Redis at %s: %w", redisAddr, err)
	}

	locks, err := newLocks(rdb, "frameworks:lock:")
	if err != nil {
		return err
	}
	defer demo.Close(locks)

	orders := newOrders()
	servers, stop, err := startServers(orders.service())
	if err != nil {
		return err
	}
	defer stop()

	return demonstration{out, orders, servers, spans}.run(ctx, network)
}
