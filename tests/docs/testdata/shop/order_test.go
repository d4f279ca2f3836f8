package shop

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"github.com/latchkit/latchkit/core"
)

// wantLease stands for the commit of a transaction middleware.
func wantLease(ctx context.Context, t *testing.T) {
	lease, ok := core.FromContext(ctx)
	wantEqual(t, "the commit is under the order's lock", ok && strings.HasPrefix(lease.Key(), "order:") && ctx.Err() == nil, true)
}

func TestMiddlewareOrder_Gin(t *testing.T) {
	startPodsOnRedis(t)
	next := func(c *gin.Context) { c.Next() }
	r, recovery, requestID, gzip, auth, timeout, user, pay := gin.New(), gin.Recovery(), next, next, ginAuth, next, userHeader, ginPay
	transaction := func(c *gin.Context) { c.Next(); wantLease(c.Request.Context(), t) }
	//docs:block docs/gin.md r.Use(recovery

	client := serveWeb(t, r)
	client.wantAuthenticated()
	client.wantOrderLocked()
	client.wantReplayed()
}

func TestMiddlewareOrder_Echo(t *testing.T) {
	startPodsOnRedis(t)
	e, recovery, requestID, gzip := echo.New(), middleware.Recover(), middleware.RequestID(), middleware.Gzip()
	bodyLimit, auth, contextTimeout := middleware.BodyLimit("1M"), echo.WrapMiddleware(httpAuth), middleware.ContextTimeout(time.Minute)
	user, pay := func(c echo.Context) (string, error) { return c.Request().Header.Get("User"), nil }, echoPay
	transaction := func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			defer wantLease(c.Request().Context(), t)
			return next(c)
		}
	}
	//docs:block docs/echo.md e.Use(recovery

	client := serveWeb(t, e)
	client.wantAuthenticated()
	client.wantOrderLocked()
	client.wantReplayed()
}

func TestMiddlewareOrder_NetHTTP(t *testing.T) {
	startPodsOnRedis(t)
	next := func(h http.Handler) http.Handler { return h }
	mux, server, recovery, gzip, pay := http.NewServeMux(), new(http.Server), next, next, httpPay
	type userKey struct{}
	userID := func(ctx context.Context) string { return ctx.Value(userKey{}).(string) }
	auth := func(next http.Handler) http.Handler {
		return httpAuth(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), userKey{}, r.Header.Get("User"))))
		}))
	}
	transaction := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r)
			wantLease(r.Context(), t)
		})
	}
	//docs:block docs/nethttp.md http.TimeoutHandler(

	client := serveWeb(t, server.Handler)
	client.wantAuthenticated()
	client.wantOrderLocked()
	client.wantReplayed()
}

// The sender has its response and has left while the work goes on under the lock.
func TestMiddlewareOrder_WorkAfterTheResponse(t *testing.T) {
	startPodsOnRedis(t)
	r := gin.New()
	//docs:block docs/middleware-order.md c.Writer.Flush()
	client := serveWeb(t, r)

	finish, ended := make(chan struct{}), make(chan error)
	work = func(ctx context.Context) error { <-finish; ended <- ctx.Err(); return nil }
	client.keepsAlive = true // the redelivery must not queue behind the work on the same connection
	wantEqual(t, "the response", client.do(http.MethodPost, "/events/e1", "state=paid").body, "success")
	wantEqual(t, "a redelivery meanwhile", client.do(http.MethodPost, "/events/e1", "state=paid").status, http.StatusConflict)
	close(finish)
	wantError(t, <-ended, nil)
}
