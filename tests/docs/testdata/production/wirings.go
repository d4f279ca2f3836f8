// Other routers for the program, in which a payment can outlive the HTTP server. DOC_WIRING selects one.
package main

import (
	"context"
	"database/sql"
	"log"
	"net/http"
	"os"
	"time"

	"connectrpc.com/connect"
	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/h2c"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/echolock"
)

// chargeIfUnpaid charges at once, and marks the order as paid only after work.
func chargeIfUnpaid(ctx context.Context, order string) error {
	var isPaid bool
	if err := db.QueryRowContext(ctx, `SELECT paid FROM orders WHERE id = $1`, order).Scan(&isPaid); err != nil || isPaid {
		return err
	}
	if _, err := db.ExecContext(ctx, `INSERT INTO charges VALUES ($1)`, order); err != nil {
		return err
	}
	if err := work(ctx); err != nil {
		return err
	}
	_, err := db.ExecContext(ctx, `UPDATE orders SET paid = true WHERE id = $1`, order)
	return err
}

func selectRouter(pool *sql.DB) http.Handler {
	db = pool
	switch os.Getenv("DOC_WIRING") {
	case "gin":
		return newGinRouter()
	case "echo":
		return newDetachedEchoRouter()
	case "TimeoutHandler":
		return newTimeoutRouter()
	case "connect":
		return newConnectRouter()
	case "h2c.NewHandler":
		return h2c.NewHandler(newConnectRouter(), new(http2.Server))
	default:
		return newRouter(pool)
	}
}

// serverProtocols turns on unencrypted HTTP/2, unless the router does that itself.
func serverProtocols() *http.Protocols {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(os.Getenv("DOC_WIRING") != "h2c.NewHandler")
	return protocols
}

func newGinRouter() http.Handler {
	auth := func(c *gin.Context) { c.Set("userID", "ada") }
	pay := func(c *gin.Context) {
		if err := chargeIfUnpaid(c.Request.Context(), c.Param("order")); err != nil {
			c.AbortWithStatus(http.StatusInternalServerError)
			return
		}
		c.String(http.StatusOK, "paid")
	}

	r := gin.New()
	//docs:block docs/gin.md as set by auth
	//docs:block docs/gin.md ginlock.ByParam("order"), pay)
	return r
}

func newDetachedEchoRouter() http.Handler {
	e := echo.New()
	e.POST("/orders/:order/pay", func(c echo.Context) error {
		if err := chargeIfUnpaid(c.Request().Context(), c.Param("order")); err != nil {
			return err
		}
		return c.String(http.StatusOK, "paid")
	}, echolock.ByParam("order", echolock.WithDetached()))
	return e
}

func newTimeoutRouter() http.Handler {
	pass := func(next http.Handler) http.Handler { return next }
	gzip, recovery, auth, transaction := pass, pass, pass, pass
	userID := func(context.Context) string { return "ada" }
	pay := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := chargeIfUnpaid(r.Context(), r.PathValue("order")); err != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})

	mux, server := http.NewServeMux(), new(http.Server)
	//docs:block docs/nethttp.md http.TimeoutHandler(
	return server.Handler
}

func newConnectRouter() http.Handler {
	pay := func(ctx context.Context, order *wrapperspb.StringValue) (*emptypb.Empty, error) {
		return new(emptypb.Empty), chargeIfUnpaid(ctx, order.GetValue())
	}
	return connect.NewUnaryHandlerSimple("/shop.Orders/Pay", pay, connect.WithInterceptors(
		connectlock.NewInterceptor(connectlock.Header("Idempotency-Key"), connectlock.WithReplay(time.Hour)),
		connectlock.NewInterceptor(connectlock.Named("order", connectlock.Field("value")))))
}

// reportTimeUp logs if a step of the shutdown begins after its deadline.
func reportTimeUp(step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if ctx.Err() != nil {
			log.Print("the step begins with no time left")
		}
		return step(ctx)
	}
}
