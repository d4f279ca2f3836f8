package otellock_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/valyala/fasthttp"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
	. "github.com/latchkit/latchkit/otellock"
)

// These tests check the names that the HTTP adapters give their locks. tests/rpc has the others.

// clientValue is every value that the client chooses.
const clientValue = "7700177"

// An httpAdapter has the functions of one adapter.
type httpAdapter[Key, Option, Middleware any] struct {
	by          func(Key, ...Option) Middleware
	byParam     func(string, ...Option) Middleware
	idempotency func(Key, time.Duration, ...Option) Middleware

	param, header   func(string) Key
	asInt, optional func(Key) Key
	named           func(string, Key) Key
	join            func(...Key) Key
	own             Key

	withLocker  func(core.Locker) Option
	withAcquire func(...core.Option) Option
	withReplay  func(time.Duration) Option

	// serve handles r with the route /orders/:orderID, behind two middlewares.
	serve func(r *http.Request, outer, inner Middleware)
}

func ownKey[C any](C) (string, error) { return "user:" + clientValue, nil }

func TestName_Gin(t *testing.T) {
	gin.SetMode(gin.TestMode)
	httpAdapter[ginlock.KeyFunc, ginlock.Option, gin.HandlerFunc]{
		ginlock.By, ginlock.ByParam, ginlock.Idempotency,
		ginlock.Param, ginlock.Header, ginlock.Int, ginlock.Optional, ginlock.Named, ginlock.Join, ownKey[*gin.Context],
		ginlock.WithLocker, ginlock.WithAcquire, ginlock.WithReplay,
		func(r *http.Request, outer, inner gin.HandlerFunc) {
			router := gin.New()
			router.POST("/orders/:orderID", outer, inner, func(c *gin.Context) { c.String(http.StatusOK, "paid") })
			router.ServeHTTP(httptest.NewRecorder(), r)
		},
	}.testNames(t)
}

func TestName_Echo(t *testing.T) {
	httpAdapter[echolock.KeyFunc, echolock.Option, echo.MiddlewareFunc]{
		echolock.By, echolock.ByParam, echolock.Idempotency,
		echolock.Param, echolock.Header, echolock.Int, echolock.Optional, echolock.Named, echolock.Join, ownKey[echo.Context],
		echolock.WithLocker, echolock.WithAcquire, echolock.WithReplay,
		func(r *http.Request, outer, inner echo.MiddlewareFunc) {
			router := echo.New()
			router.POST("/orders/:orderID", func(c echo.Context) error { return c.String(http.StatusOK, "paid") }, outer, inner)
			router.ServeHTTP(httptest.NewRecorder(), r)
		},
	}.testNames(t)
}

func TestName_Echo5(t *testing.T) {
	httpAdapter[echo5lock.KeyFunc, echo5lock.Option, echo5.MiddlewareFunc]{
		echo5lock.By, echo5lock.ByParam, echo5lock.Idempotency,
		echo5lock.Param, echo5lock.Header, echo5lock.Int, echo5lock.Optional, echo5lock.Named, echo5lock.Join, ownKey[*echo5.Context],
		echo5lock.WithLocker, echo5lock.WithAcquire, echo5lock.WithReplay,
		func(r *http.Request, outer, inner echo5.MiddlewareFunc) {
			router := echo5.New()
			router.POST("/orders/:orderID", func(c *echo5.Context) error { return c.String(http.StatusOK, "paid") }, outer, inner)
			router.ServeHTTP(httptest.NewRecorder(), r)
		},
	}.testNames(t)
}

func TestName_NetHTTP(t *testing.T) {
	type middleware = func(http.Handler) http.Handler
	httpAdapter[httplock.KeyFunc, httplock.Option, middleware]{
		httplock.By, httplock.ByParam, httplock.Idempotency,
		httplock.Param, httplock.Header, httplock.Int, httplock.Optional, httplock.Named, httplock.Join, ownKey[*http.Request],
		httplock.WithLocker, httplock.WithAcquire, httplock.WithReplay,
		func(r *http.Request, outer, inner middleware) {
			router := http.NewServeMux()
			pay := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "paid") }
			router.Handle("POST /orders/{orderID}", outer(inner(http.HandlerFunc(pay))))
			router.ServeHTTP(httptest.NewRecorder(), r)
		},
	}.testNames(t)
}

func TestName_Fiber(t *testing.T) {
	httpAdapter[fiberlock.KeyFunc, fiberlock.Option, fiber.Handler]{
		fiberlock.By, fiberlock.ByParam, fiberlock.Idempotency,
		fiberlock.Param, fiberlock.Header, fiberlock.Int, fiberlock.Optional, fiberlock.Named, fiberlock.Join, ownKey[fiber.Ctx],
		fiberlock.WithLocker, fiberlock.WithAcquire, fiberlock.WithReplay,
		func(r *http.Request, outer, inner fiber.Handler) {
			app := fiber.New()
			app.Post("/orders/:orderID", outer, inner, func(c fiber.Ctx) error { return c.SendString("paid") })

			var call fasthttp.RequestCtx
			call.Init(&call.Request, nil, nil)
			call.Request.Header.SetMethod(r.Method)
			call.Request.SetRequestURI(r.URL.Path)
			for name := range r.Header {
				call.Request.Header.Set(name, r.Header.Get(name))
			}
			app.Handler()(&call)
		},
	}.testNames(t)
}

// testNames puts each kind of lock inside Idempotency, and sends one request.
func (a httpAdapter[Key, Option, Middleware]) testNames(t *testing.T) {
	by := func(key Key, more ...Option) func(Option) Middleware {
		return func(locker Option) Middleware { return a.by(key, append(more, locker)...) }
	}
	order, tenant := a.param("orderID"), a.header("X-Tenant")

	for _, c := range []struct {
		title, want string
		lock        func(locker Option) Middleware
	}{
		{"ByParam", "orderID", func(locker Option) Middleware { return a.byParam("orderID", locker) }},
		{"Optional Int", "orderID", by(a.optional(a.asInt(order)))},
		{"Named", "order", by(a.asInt(a.named("order", order)))},
		{"long Named", strings.Repeat("n", 128), by(a.named(strings.Repeat("n", 200), order))},
		{"Join", "X-Tenant,orderID", by(a.join(tenant, order))},
		{"nested Join", "X-Tenant,orderID", by(a.join(a.optional(a.join(a.own, tenant)), order))},
		{"Named Join", "cart", by(a.named("cart", a.join(tenant, order)))},
		{"WithReplay", "X-Tenant", by(tenant, a.withReplay(time.Hour))},
		{"own function", "engine", by(a.own)},
		{"Join of own functions", "engine", by(a.join(a.own, a.optional(a.own)))},
		{"Named own function", "user", by(a.named("user", a.own))},
		{"own name", "checkout", by(order, a.withAcquire(core.WithName("checkout")))},
	} {
		t.Run(c.title, func(t *testing.T) {
			l := newFixture(t, WithMetricsByName())
			locks := l.locks(core.Local(), core.WithName("engine"))
			ownLocker := a.withLocker(core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
				return locks.Acquire(ctx, "shop:"+key, opts...)
			}))

			r := httptest.NewRequest(http.MethodPost, "/orders/"+clientValue, nil)
			r.Header.Set("X-Tenant", clientValue)
			r.Header.Set("Idempotency-Key", clientValue)
			a.serve(r, a.idempotency(a.own, time.Hour, ownLocker), c.lock(ownLocker))

			var got []string
			for _, span := range l.spans.Ended() {
				name, _ := spanAttribute(span, attrName)
				got = append(got, name.AsString())
				for _, attribute := range span.Attributes() {
					if strings.Contains(attribute.Value.AsString(), clientValue) {
						t.Errorf("%s has the client's value in %s", span.Name(), attribute.Key)
					}
				}
			}
			if want := []string{"idempotency", c.want, c.want, "idempotency"}; !slices.Equal(got, want) {
				t.Errorf("the spans have the names %q, want %q", got, want)
			}
			if got, want := l.metricNames(), slices.Sorted(slices.Values([]string{"idempotency", c.want})); !slices.Equal(got, want) {
				t.Errorf("the metrics have the names %q, want %q", got, want)
			}
		})
	}
}
