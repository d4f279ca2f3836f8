package shop

import (
	"errors"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/gofiber/fiber/v3"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/zeromicro/go-zero/core/logx"
	"github.com/zeromicro/go-zero/rest"
)

func echoPay(c echo4.Context) error {
	if err := work(c.Request().Context()); err != nil {
		return echo4.ErrBadGateway
	}
	return c.String(http.StatusCreated, "paid")
}

func echo5Pay(c *echo5.Context) error {
	if err := work(c.Request().Context()); err != nil {
		return echo5.ErrBadGateway
	}
	return c.String(http.StatusCreated, "paid")
}

// The example of a package comment needs nothing but a Redis client.
func TestPackageComments_HTTP(t *testing.T) {
	for name, newService := range map[string]func(t *testing.T) webClient{
		"ginlock": func(t *testing.T) webClient {
			rdb, r, auth, pay := redisForOwnEngine(t), gin.New(), ginAuth, ginPay
			//docs:block ginlock/doc.go ByParam(
			return serveWeb(t, r)
		},
		"echolock": func(t *testing.T) webClient {
			rdb, e, auth, pay := redisForOwnEngine(t), echo4.New(), echo4.WrapMiddleware(httpAuth), echoPay
			//docs:block echolock/doc.go ByParam(
			return serveWeb(t, e)
		},
		"echo5lock": func(t *testing.T) webClient {
			rdb, e, auth, pay := redisForOwnEngine(t), echo5.New(), echo5.WrapMiddleware(httpAuth), echo5Pay
			//docs:block echo5lock/doc.go ByParam(
			return serveWeb(t, e)
		},
		"httplock": func(t *testing.T) webClient {
			rdb, mux, auth, pay := redisForOwnEngine(t), http.NewServeMux(), httpAuth, httpPay
			//docs:block httplock/doc.go ByParam(
			return serveWeb(t, mux)
		},
		"fiberlock": func(t *testing.T) webClient {
			rdb, app, auth, pay := redisForOwnEngine(t), fiber.New(), fiberAuth, fiberPay
			//docs:block contrib/fiberlock/doc.go auth, fiberlock.ByParam(
			return serveFiber(t, app)
		},
	} {
		t.Run(name, func(t *testing.T) {
			client := newService(t)
			client.wantOrderLocked()
			client.wantAuthenticated()
		})
	}
}

func TestFrameworkPages_LockTheOrder(t *testing.T) {
	startPodsOnRedis(t)
	for name, newService := range map[string]func(t *testing.T) webClient{
		"echo": func(t *testing.T) webClient {
			return serveWeb(t, newEchoShop())
		},
		"fiber": func(t *testing.T) webClient {
			app := fiber.New(fiber.Config{ErrorHandler: func(c fiber.Ctx, err error) error {
				if errors.Is(err, errWork) {
					err = fiber.ErrBadGateway
				}
				return fiber.DefaultErrorHandler(c, err)
			}})
			//docs:block docs/fiber.md work(c.Context())
			return serveFiber(t, app)
		},
		"net/http": func(t *testing.T) webClient {
			mux, pay := http.NewServeMux(), httpPay
			//docs:block docs/nethttp.md httplock.ByParam("order")(pay)
			return serveWeb(t, mux)
		},
		"chi": func(t *testing.T) webClient {
			r, pay := chi.NewRouter(), httpPay
			//docs:block docs/nethttp.md r.With(
			return serveWeb(t, r)
		},
		"go-zero": func(t *testing.T) webClient {
			logx.Disable()
			config, pay := rest.RestConf{}, httpPay
			//docs:block docs/nethttp.md rest.MustNewServer(
			service, err := rest.NewServerless(server)
			wantError(t, err, nil)
			return serveWeb(t, http.HandlerFunc(service.Serve))
		},
		"humago": func(t *testing.T) webClient {
			return serveWeb(t, newHumagoShop(humaPay))
		},
		"humachi": func(t *testing.T) webClient {
			return serveWeb(t, newHumachiShop(humaPay))
		},
	} {
		t.Run(name, func(t *testing.T) {
			client := newService(t)
			client.wantOrderLocked()

			// The parameter is decoded once, so all frameworks lock the same key.
			defer hold(t, "order:4%33")()
			wantEqual(t, "an escaped percent sign", client.do(http.MethodPost, "/orders/4%2533/pay", "").status, http.StatusConflict)
		})
	}
}
