package shop

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/timeout"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func fiberAuth(c fiber.Ctx) error {
	if c.Get("User") == "" {
		return fiber.ErrUnauthorized
	}
	return c.Next()
}

func fiberPay(c fiber.Ctx) error {
	if err := work(c.Context()); err != nil {
		return fiber.ErrBadGateway
	}
	return c.Status(http.StatusCreated).SendString("paid")
}

func serveFiber(t *testing.T, app *fiber.App) webClient {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	wantError(t, err, nil)
	go app.Listener(listener, fiber.ListenConfig{DisableStartupMessage: true})
	t.Cleanup(func() { wantError(t, app.Shutdown(), nil) })
	return webClient{t: t, url: "http://" + listener.Addr().String()}
}

func TestFiber_Handler(t *testing.T) {
	startPodsOnRedis(t)
	app := fiber.New()
	//docs:block docs/fiber.md work(c.Context())
	client := serveFiber(t, app)

	second := duringWork(t, func() webResponse { return client.pay() })
	wantEqual(t, "a payment", client.pay().status, http.StatusCreated)
	wantEqual(t, "a concurrent payment", second().status, http.StatusConflict)
	countWork(0, errWork)
	wantEqual(t, "a payment that fails", client.pay().status, http.StatusInternalServerError)
}

func TestFiber_ErrorHandler(t *testing.T) {
	startPodsOnRedis(t)
	app := fiber.New()
	//docs:block docs/fiber.md fiberlock.WithErrorHandler(
	app.Post("/orders/:order/pay", lock, fiberPay)
	wantEqual(t, "the rejection", serveFiber(t, app).wantOrderLocked().body, "The resource is busy")
}

// The order stays locked while a handler runs on after its timeout, and no longer.
func TestFiber_Timeout(t *testing.T) {
	startPodsOnRedis(t)
	for name, route := range map[string]func(app *fiber.App, config timeout.Config, pay fiber.Handler){
		"page": func(app *fiber.App, config timeout.Config, pay fiber.Handler) {
			//docs:block docs/fiber.md timeout.New(
		},
		"package comment": func(app *fiber.App, config timeout.Config, pay fiber.Handler) {
			//docs:block contrib/fiberlock/doc.go timeout.New(
		},
	} {
		t.Run(name, func(t *testing.T) {
			app := fiber.New()
			route(app, timeout.Config{Timeout: 300 * time.Millisecond}, fiberPay)
			client := serveFiber(t, app)

			started, finish := make(chan struct{}, 1), make(chan struct{})
			work = func(context.Context) error { started <- struct{}{}; <-finish; return nil }
			testwait.Until(t, "a payment to time out in its handler", func() bool {
				return client.pay().status == http.StatusRequestTimeout && len(started) == 1
			})
			<-started
			wantEqual(t, "held after the timeout", isHeld(t, "order:42"), true)

			close(finish)
			lease, err := locks[1].Acquire(t.Context(), "order:42", core.WithWait(10*time.Second))
			wantError(t, err, nil)
			wantError(t, lease.Release(t.Context()), nil)
		})
	}
}
