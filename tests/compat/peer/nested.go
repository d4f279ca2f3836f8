package main

import (
	"context"
	"log"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"github.com/gofiber/fiber/v3"
	"github.com/labstack/echo/v5"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/contrib/gocronlock"
	"github.com/latchkit/latchkit/echo5lock"
)

// Each adapter has a route that locks the key "order:<id>", and one that replays. The responses
// name the peer that made them.
func init() {
	extensions = append(extensions, func(p *peer) {
		p.serveEcho5()
		p.serveConnect()
		p.handle("job", p.runJob)

		fiberURL := p.serveFiber()
		p.handle("fiber-url", func(context.Context, request) (response, error) {
			return response{Value: fiberURL}, nil
		})
	})
}

func (p *peer) serveEcho5() {
	pay := func(c *echo.Context) error { return c.JSON(http.StatusOK, p.name) }
	locker := echo5lock.WithLocker(p.locks)

	e := echo.New()
	e.POST("/echo5/lock/:order", pay, echo5lock.ByParam("order", locker))
	e.POST("/echo5/replay", pay, echo5lock.By(echo5lock.Header("Idempotency-Key"), locker, echo5lock.WithReplay(keep)))
	p.mux.Handle("/echo5/", e)
}

// serveFiber returns the URL of its server.
func (p *peer) serveFiber() string {
	pay := func(c fiber.Ctx) error { return c.JSON(p.name) }
	locker := fiberlock.WithLocker(p.locks)

	app := fiber.New()
	app.Post("/lock/:order", fiberlock.ByParam("order", locker), pay)
	app.Post("/replay", fiberlock.By(fiberlock.Header("Idempotency-Key"), locker, fiberlock.WithReplay(keep)), pay)

	listener := listen()
	go func() { log.Fatal(app.Listener(listener, fiber.ListenConfig{DisableStartupMessage: true})) }()
	return "http://" + listener.Addr().String()
}

func (p *peer) serveConnect() {
	pay := func(context.Context, *connect.Request[wrapperspb.StringValue]) (*connect.Response[wrapperspb.StringValue], error) {
		return connect.NewResponse(wrapperspb.String(p.name)), nil
	}
	order, locker := connectlock.Named("order", connectlock.Field("value")), connectlock.WithLocker(p.locks)

	for method, lock := range map[string]connect.Interceptor{
		"/shop.Shop/Lock":   connectlock.NewInterceptor(order, locker),
		"/shop.Shop/Replay": connectlock.NewInterceptor(order, locker, connectlock.WithReplay(keep)),
	} {
		p.mux.Handle(method, connect.NewUnaryHandler(method, pay, connect.WithInterceptors(lock)))
	}
}

// runJob does what gocron does for one run of an hourly job.
func (p *peer) runJob(ctx context.Context, req request) (response, error) {
	lock, err := gocronlock.NewLocker(p.locks, time.Hour).Lock(ctx, req.Key)
	if err != nil {
		return response{}, err
	}
	return response{}, lock.Unlock(ctx)
}
