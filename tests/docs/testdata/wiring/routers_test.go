// Package shop runs the wiring test of docs/testing.md on several routers, and most of them must fail
// it. It compiles only with the block that TestWiringTest_NamesTheCause adds to it.
package shop

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
)

const route = "/orders/:order/pay"

type routerFunc func(locks core.Locker, charge func(context.Context) error) http.Handler

// newRouter is what the page's test calls.
var newRouter routerFunc

func ada[C any](C) (string, error) { return "ada", nil }

func onGin(wire func(r *gin.Engine, pay gin.HandlerFunc)) routerFunc {
	return func(locks core.Locker, charge func(context.Context) error) http.Handler {
		core.SetDefault(locks)
		r := gin.New()
		wire(r, func(c *gin.Context) {
			if charge(c.Request.Context()) != nil {
				c.String(http.StatusBadGateway, "failed")
				return
			}
			c.String(http.StatusCreated, "paid")
		})
		return r
	}
}

func onEcho(middlewares ...echo.MiddlewareFunc) routerFunc {
	return func(locks core.Locker, charge func(context.Context) error) http.Handler {
		core.SetDefault(locks)
		e := echo.New()
		e.POST(route, func(c echo.Context) error {
			if err := charge(c.Request().Context()); err != nil {
				return err
			}
			return c.String(http.StatusCreated, "paid")
		}, middlewares...)
		return e
	}
}

// generated calls a middleware and then the handler, as oapi-codegen does.
func generated(middleware, handler gin.HandlerFunc) gin.HandlerFunc {
	return func(c *gin.Context) {
		if middleware(c); !c.IsAborted() {
			handler(c)
		}
	}
}

func TestRouters(t *testing.T) {
	gin.SetMode(gin.TestMode)
	idempotency, lock := ginlock.Idempotency(ada, time.Hour), ginlock.ByParam("order")

	for name, router := range map[string]routerFunc{
		"Page":           newRouterOfPage,
		"Gin":            onGin(func(r *gin.Engine, pay gin.HandlerFunc) { r.POST(route, idempotency, lock, pay) }),
		"Echo":           onEcho(echolock.Idempotency(ada, time.Hour), echolock.ByParam("order")),
		"Swapped":        onGin(func(r *gin.Engine, pay gin.HandlerFunc) { r.POST(route, lock, idempotency, pay) }),
		"WrapMiddleware": onEcho(echo.WrapMiddleware(httplock.Idempotency(ada, time.Hour)), echolock.ByParam("order")),

		"LockAfterHandler":         onGin(func(r *gin.Engine, pay gin.HandlerFunc) { r.POST(route, idempotency, pay, lock) }),
		"LockInMiddlewares":        onGin(func(r *gin.Engine, pay gin.HandlerFunc) { r.POST(route, idempotency, generated(lock, pay)) }),
		"IdempotencyInMiddlewares": onGin(func(r *gin.Engine, pay gin.HandlerFunc) { r.POST(route, lock, generated(idempotency, pay)) }),
		"GroupBeforeLock": onGin(func(r *gin.Engine, pay gin.HandlerFunc) {
			group := r.Group("")
			r.Use(idempotency, lock)
			group.POST(route, pay)
		}),
		"GroupBeforeIdempotency": onGin(func(r *gin.Engine, pay gin.HandlerFunc) {
			group := r.Group("")
			r.Use(idempotency)
			group.POST(route, lock, pay)
		}),
		"MisspelledOptionalKey": onGin(func(r *gin.Engine, pay gin.HandlerFunc) {
			r.POST(route, idempotency, ginlock.By(ginlock.Optional(ginlock.Query("ordr"))), pay)
		}),
		"UnsetOptionalUser": onGin(func(r *gin.Engine, pay gin.HandlerFunc) {
			user := func(c *gin.Context) (string, error) { return c.GetString("userID"), nil }
			r.POST(route, ginlock.Idempotency(ginlock.Optional(user), time.Hour), lock, pay)
		}),
		"NoCredentials": onGin(func(r *gin.Engine, pay gin.HandlerFunc) {
			r.POST(route, gin.BasicAuth(gin.Accounts{"ada": "secret"}), idempotency, lock, pay)
		}),
	} {
		newRouter = router
		t.Run(name, TestPay_Wiring)
	}
}
