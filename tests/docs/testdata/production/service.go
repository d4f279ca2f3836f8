// The reader's part of the program in docs/production.md. Its routes are those of docs/echo.md,
// and the payment of docs/payments.md.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/labstack/echo/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
)

var (
	docListen, docGRPC       = os.Getenv("DOC_LISTEN"), os.Getenv("DOC_GRPC")
	docMetrics, docDebugPort = os.Getenv("DOC_METRICS"), os.Getenv("DOC_DEBUG_PORT")
)

// db is the pool that payOnce uses.
var db *sql.DB

//docs:part docs/payments.md var errAlreadyPaid

//docs:part docs/payments.md func payOnce(

// grace lets a test shorten the time for requests in flight.
func grace(documented time.Duration) time.Duration { return durationOr("DOC_GRACE", documented) }

// workerGrace lets a test shorten the time that step 2 adds.
func workerGrace(documented time.Duration) time.Duration {
	return durationOr("DOC_WORKER_GRACE", documented)
}

// durationOr returns the duration in an environment variable, or documented if there is none.
func durationOr(variable string, documented time.Duration) time.Duration {
	short, _ := time.ParseDuration(os.Getenv(variable))
	return cmp.Or(short, documented)
}

// work reports its key to the test, and lasts until the test responds or ctx ends.
func work(ctx context.Context) error {
	lease, _ := core.FromContext(ctx)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, os.Getenv("DOC_WORK")+"/"+lease.Key(), nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	switch {
	case err == nil:
		return resp.Body.Close()
	case os.Getenv("DOC_GRACE") != "": // the work was too far along to stop, and takes a little longer
		time.Sleep(200 * time.Millisecond)
		return nil
	default:
		return err
	}
}

func runJobs(ctx context.Context) error { return cmp.Or(work(ctx), ctx.Err()) }

func newRouter(pool *sql.DB) http.Handler {
	db = pool
	e := echo.New()
	auth := func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			c.Set("userID", "ada")
			return next(c)
		}
	}
	//docs:block docs/echo.md as set by auth
	//docs:block docs/echo.md work(c.Request().Context())
	//docs:block docs/echo.md e.HTTPErrorHandler
	e.POST("/orders/:order/charge", func(c echo.Context) error {
		receipt, err := payOnce(c.Request().Context(), c.Param("order"))
		if errors.Is(err, errAlreadyPaid) {
			return c.NoContent(http.StatusConflict)
		}
		if err != nil {
			log.Print(err)
			return err
		}
		return c.JSON(http.StatusCreated, receipt)
	}, echolock.ByParam("order"))
	e.GET("/stream", func(c echo.Context) error {
		c.Response().Flush()
		<-c.Request().Context().Done()
		return nil
	})
	return e
}

// newGRPCServer has the method Pay, which locks the order in its metadata, and the health service for
// its stream.
func newGRPCServer(*sql.DB) *grpc.Server {
	const method = "/shop.Orders/Pay"
	order := grpclock.Named("order", grpclock.Metadata("order"))
	server := grpc.NewServer(grpc.UnaryInterceptor(
		grpclock.UnaryServerInterceptor(order, grpclock.WithMethods(method), grpclock.WithReplay(time.Hour))))

	pay := func(_ any, ctx context.Context, _ func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		return intercept(ctx, new(emptypb.Empty), &grpc.UnaryServerInfo{FullMethod: method}, func(ctx context.Context, req any) (any, error) {
			return req, work(ctx)
		})
	}
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "shop.Orders", Methods: []grpc.MethodDesc{{MethodName: "Pay", Handler: pay}}}, nil)
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	return server
}
