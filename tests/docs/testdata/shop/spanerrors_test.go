package shop

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/examples/tracing/otlptest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/sqllock"
)

// tracedPayments are the guide's HTTP services with the handler of payments.md. A middleware before the
// tracing passes each request's error to logError.
var tracedPayments = map[string]func(locks *core.Locks, logError func(error)) http.Handler{
	"gin": func(locks *core.Locks, logError func(error)) http.Handler {
		r := gin.New()
		r.Use(func(c *gin.Context) {
			c.Next()
			for _, e := range c.Errors {
				logError(e.Err)
			}
		})
		//docs:block docs/observability/README.md r.Use(restoreErrors
		r.Use(ginlock.Idempotency(userHeader, time.Hour, ginlock.WithLocker(locks)))
		r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks)), payOrder)
		return r
	},
	"echo": func(locks *core.Locks, logError func(error)) http.Handler {
		e := echo.New()
		e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				err := next(c)
				logError(err)
				return err
			}
		})
		//docs:block docs/observability/README.md traced := otelecho.
		e.Use(echolock.Idempotency(echolock.Header("User"), time.Hour, echolock.WithLocker(locks)))
		e.POST("/orders/:order/pay", func(c echo.Context) error {
			receipt, err := payOnce(c.Request().Context(), c.Param("order"))
			if err != nil {
				return err
			}
			return c.JSON(http.StatusCreated, receipt)
		}, echolock.ByParam("order", echolock.WithLocker(locks)))
		return e
	},
	"echo5": newTracedEcho5Payments,
}

// The subtests share one server, because it is slow to start.
func TestTracingSetup_NoSpanShowsAnErrorOfSqllock(t *testing.T) {
	db, _ = startPaymentsDatabase(t)
	for framework, newShop := range tracedPayments {
		t.Run(framework, func(t *testing.T) { testErrorsOverHTTP(t, newShop) })
	}
	t.Run("grpc", testErrorOverGRPC)
}

func testErrorsOverHTTP(t *testing.T, newShop func(*core.Locks, func(error)) http.Handler) {
	_, err := db.ExecContext(t.Context(), sqllock.Postgres.Schema()+`; TRUNCATE latchkit, payments`)
	wantError(t, err, nil)
	receiver, rdb := startCollector(t), redistest.Start(t).Client()

	// pay runs a new instance after Redis has lost its data, so that only sqllock knows the key.
	pay := func(body string) (status int, logged error) {
		wantError(t, rdb.FlushAll(t.Context()).Err(), nil)
		wantError(t, runTraced(t.Context(), rdb, func(locks *core.Locks) {
			shop := newShop(locks, func(err error) { logged = errors.Join(logged, err) })
			status = send(t.Context(), shop, "/orders/42/pay", body, "User", "secret-user", "Idempotency-Key", "secret-key").Code
		}), nil)
		return status, logged
	}

	status, logged := pay("cents=1")
	wantEqual(t, "the payment", status, http.StatusCreated)
	wantError(t, logged, nil)

	status, logged = pay("cents=2")
	wantEqual(t, "another request with the key", status, http.StatusUnprocessableEntity)
	wantEqual(t, "the logger gets ErrMismatch", errors.Is(logged, sqllock.ErrMismatch), true)

	_, err = db.ExecContext(t.Context(), `DROP TABLE latchkit`)
	wantError(t, err, nil)
	status, logged = pay("cents=1")
	wantEqual(t, "a payment without the table", status, http.StatusInternalServerError)
	wantEqual(t, "the logger gets the key", logged != nil && strings.Contains(logged.Error(), "secret-key"), true)

	wantFailuresWithoutSecret(t, receiver, "POST /orders/:order/pay", 1)
}

func testErrorOverGRPC(t *testing.T) {
	receiver := startCollector(t)
	var returned error
	work = func(ctx context.Context) error {
		tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true}) // Once fails in it
		if err != nil {
			return err
		}
		defer tx.Rollback()
		submission := sqllock.Submission{Key: core.JoinKey("secret-user", "secret-key"), Keep: time.Hour}
		_, returned = sqllock.Once(ctx, sqllock.Postgres.Tx(tx), submission, func() (bool, error) { return true, nil })
		return returned
	}

	wantError(t, runTraced(t.Context(), redistest.Start(t).Client(), func(locks *core.Locks) {
		address, stop := serveTracedOrders(t, locks, true)
		defer stop()
		wantEqual(t, "the payment", dialTracedOrders(t, address)(t.Context(), "42"), http.StatusBadGateway)
	}), nil)

	wantEqual(t, "the handler's error quotes the key", returned != nil && strings.Contains(returned.Error(), "secret-key"), true)
	wantFailuresWithoutSecret(t, receiver, "shop.Orders/Pay", 2) // the client's and the server's
}

// wantFailuresWithoutSecret checks that n spans of a name are failures, and that no span shows the key.
func wantFailuresWithoutSecret(t *testing.T, receiver *otlptest.Receiver, name string, n int) {
	t.Helper()
	failures := 0
	for _, span := range receiver.Spans("") {
		if span.Name == name && span.Status.GetCode() == tracepb.Status_STATUS_CODE_ERROR {
			failures++
		}
		if text := span.String(); strings.Contains(text, "secret") {
			t.Errorf("the span is %s, want one without the user and the idempotency key", text)
		}
	}
	wantEqual(t, "failed spans", failures, n)
}
