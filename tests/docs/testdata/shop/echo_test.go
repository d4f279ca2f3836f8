package shop

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
)

// newEchoShop returns the page's route and Idempotency. A failure of work is a 502.
func newEchoShop() *echo.Echo {
	auth := func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			if id := c.Request().Header.Get("User"); id != "" {
				c.Set("userID", id)
			}
			err := next(c)
			if errors.Is(err, errWork) {
				return echo.ErrBadGateway
			}
			return err
		}
	}
	e := echo.New()
	//docs:block docs/echo.md work(c.Request().Context())
	//docs:block docs/echo.md as set by auth
	return e
}

func TestEcho_Idempotency(t *testing.T) {
	startPodsOnRedis(t)
	client := serveWeb(t, newEchoShop())
	wantEqual(t, "the type of a rejection", client.wantOrderLocked().header.Get("Content-Type"), "application/problem+json")
	client.wantReplayed()
	wantEqual(t, "a key without a user", client.pay("User", "", "Idempotency-Key", "k").status, http.StatusBadRequest)

	countWork(0, errWork)
	wantEqual(t, "a payment that fails", client.pay("Idempotency-Key", "k").status, http.StatusBadGateway)
	wantEqual(t, "its retry", client.pay("Idempotency-Key", "k").status, http.StatusCreated)
}

func TestEcho_ErrorHandler(t *testing.T) {
	startPodsOnRedis(t)
	e := newEchoShop()
	//docs:block docs/echo.md e.HTTPErrorHandler
	e.POST("/orders/:order/ship", echoPay, echolock.ByParam("order", echolock.WithCooldown(time.Minute)))
	client := serveWeb(t, e)
	wantEqual(t, "busy", strings.TrimSpace(client.wantOrderLocked().body), `{"code":"in_progress"}`)

	wantEqual(t, "a shipment", client.do(http.MethodPost, "/orders/42/ship", "").status, http.StatusCreated)
	second := client.do(http.MethodPost, "/orders/42/ship", "")
	wantEqual(t, "the status of completed", second.status, http.StatusConflict)
	wantEqual(t, "completed", strings.TrimSpace(second.body), `{"code":"already_done"}`)
	wantEqual(t, "X-Should-Retry", second.header.Get("X-Should-Retry"), "false")

	closed, err := core.New(core.Local())
	wantError(t, err, nil)
	wantError(t, closed.Close(t.Context()), nil)
	core.SetDefault(closed)
	wantEqual(t, "unavailable", strings.TrimSpace(client.do(http.MethodPost, "/orders/43/ship", "").body), `{"code":"try_again"}`)
}
