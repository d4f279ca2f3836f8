package shop

// These services have their own file, because the guide's blocks import echo v5 under the name echo.

import (
	"context"
	"net/http"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echo5lock"
)

// newTracedEcho5Shop is an entry of tracedShops.
func newTracedEcho5Shop(locks *core.Locks, hideKeys bool, pay func(context.Context, string) int) http.Handler {
	e := echo.New()
	if hideKeys {
		//docs:block docs/observability/README.md traced := echootel.
	} else {
		//docs:block docs/observability/README.md e.Use(echootel.
	}
	e.Use(echo5lock.Idempotency(echo5lock.Header("User"), time.Hour, echo5lock.WithLocker(locks)))
	e.POST("/orders/:order/pay", func(c *echo.Context) error { return c.String(pay(c.Request().Context(), c.Param("order")), "done") })
	return e
}

// newTracedEcho5Payments is an entry of tracedPayments.
func newTracedEcho5Payments(locks *core.Locks, logError func(error)) http.Handler {
	e := echo.New()
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			err := next(c)
			logError(err)
			return err
		}
	})
	//docs:block docs/observability/README.md traced := echootel.
	e.Use(echo5lock.Idempotency(echo5lock.Header("User"), time.Hour, echo5lock.WithLocker(locks)))
	e.POST("/orders/:order/pay", func(c *echo.Context) error {
		receipt, err := payOnce(c.Request().Context(), c.Param("order"))
		if err != nil {
			return err
		}
		return c.JSON(http.StatusCreated, receipt)
	}, echo5lock.ByParam("order", echo5lock.WithLocker(locks)))
	return e
}
