package shop

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-contrib/gzip"
	"github.com/gin-contrib/requestid"
	"github.com/gin-contrib/timeout"
	"github.com/gin-gonic/gin"
	chimiddleware "github.com/go-chi/chi/v5/middleware"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"github.com/latchkit/latchkit/core"
)

// wantLease stands for the commit of a transaction middleware.
func wantLease(ctx context.Context, t *testing.T) {
	lease, ok := core.FromContext(ctx)
	wantEqual(t, "the commit is under the order's lock", ok && strings.HasPrefix(lease.Key(), "order:") && ctx.Err() == nil, true)
}

// pageTimeout is below the WriteTimeout of the production program, and fits its shutdown.
const pageTimeout = 10 * time.Second

func ginNothing(*gin.Context) {}

// newOrderedGin returns the router of the gin page, with gin-contrib's middlewares and one of ginTimeouts.
func newOrderedGin(timeoutName string, transaction, pay gin.HandlerFunc) *gin.Engine {
	r, recovery, requestID, gzip := gin.New(), gin.RecoveryWithWriter(nil), requestid.New(), gzip.Gzip(gzip.DefaultCompression)
	auth, user, timeout := ginAuth, userHeader, ginTimeouts[timeoutName]
	if timeoutName == "gin-contrib" { // its section moves it before gzip
		r.Use(timeout)
		timeout = ginNothing
	}
	//docs:block docs/gin.md transaction, pay)
	r.NoRoute(func(c *gin.Context) { c.String(http.StatusNotFound, "not found") })
	r.NoMethod(func(c *gin.Context) { c.String(http.StatusMethodNotAllowed, "not allowed") })
	r.HandleMethodNotAllowed = true
	return r
}

// ginTimeouts are the two kinds of timeout that the page advises.
var ginTimeouts = map[string]gin.HandlerFunc{
	"gin-contrib": timeout.New(timeout.WithTimeout(pageTimeout)),
	"deadline":    ginDeadline(),
}

func ginDeadline() gin.HandlerFunc {
	//docs:block docs/gin.md timeout := func
	return timeout
}

func TestMiddlewareOrder_Gin(t *testing.T) {
	for name := range ginTimeouts {
		t.Run(name, func(t *testing.T) {
			startPodsOnRedis(t)
			client := serveWeb(t, newOrderedGin(name, func(c *gin.Context) { c.Next(); wantLease(c.Request.Context(), t) }, ginPay))
			client.wantAuthenticated()
			client.wantOrderLocked()
			client.wantReplayed() // the client accepts gzip, and fails on a body that is cut off

			first := client.pay("Idempotency-Key", "k", "Accept-Encoding", "gzip")
			wantEqual(t, "the encoding of a payment", first.header.Get("Content-Encoding"), "gzip")
			wantEqual(t, "its retry without gzip", client.pay("Idempotency-Key", "k", "Accept-Encoding", "identity").body, "paid")
			wantEqual(t, "another method", client.do(http.MethodGet, payPath, "").status, http.StatusMethodNotAllowed)
		})
	}
}

// A handler that outlasts the timeout keeps its lock and gin's context, and its response is stored.
func TestMiddlewareOrder_GinHandlerOutlastsTheTimeout(t *testing.T) {
	for name := range ginTimeouts {
		t.Run(name, func(t *testing.T) {
			withPods(t, func(t *testing.T) {
				r := newOrderedGin(name, ginNothing, ginPay)
				runs := 0
				work = func(context.Context) error {
					runs++
					// gin-contrib/timeout reads c.Request when it fires. The timer and Wait order that read
					// between the lock's two writes, for the race detector.
					<-time.After(time.Second)
					time.Sleep(2*time.Minute - time.Second)
					synctest.Wait()
					wantEqual(t, "the order is locked after the timeout", isHeld(t, "order:42"), true)
					return nil
				}

				began := time.Now()
				send(t.Context(), r, payPath, "", "User", "ada", "Idempotency-Key", "k", "Accept-Encoding", "gzip")
				wantEqual(t, "the time until gin may reuse the context", time.Since(began).Round(time.Second), 2*time.Minute)

				retry := send(t.Context(), r, payPath, "", "User", "ada", "Idempotency-Key", "k")
				wantEqual(t, "the retry's status", retry.Code, http.StatusCreated)
				wantEqual(t, "the retry's body", retry.Body.String(), "paid")
				wantEqual(t, "runs", runs, 1)
			})
		})
	}
}

// newOrderedEcho returns the router of the echo page. Its transaction calls commit.
func newOrderedEcho(commit func(context.Context)) http.Handler {
	e, recovery, requestID, gzip := echo.New(), middleware.Recover(), middleware.RequestID(), middleware.Gzip()
	bodyLimit, auth, contextTimeout := middleware.BodyLimit("1M"), echo.WrapMiddleware(httpAuth), middleware.ContextTimeout(pageTimeout)
	user, pay := func(c echo.Context) (string, error) { return c.Request().Header.Get("User"), nil }, echoPay
	transaction := func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			defer commit(c.Request().Context())
			return next(c)
		}
	}
	//docs:block docs/echo.md e.Use(recovery
	return e
}

func TestMiddlewareOrder_Echo(t *testing.T) {
	startPodsOnRedis(t)
	client := serveWeb(t, newOrderedEcho(func(ctx context.Context) { wantLease(ctx, t) }))
	client.wantAuthenticated()
	client.wantOrderLocked()
	client.wantReplayed()
}

// newOrderedHTTP returns the router of the net/http page. Its transaction calls commit.
func newOrderedHTTP(commit func(context.Context)) http.Handler {
	mux, server, recovery, gzip, pay := http.NewServeMux(), new(http.Server), chimiddleware.Recoverer, closingGzip, httpPay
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
			commit(r.Context())
		})
	}
	//docs:block docs/nethttp.md http.TimeoutHandler(
	return server.Handler
}

func TestMiddlewareOrder_NetHTTP(t *testing.T) {
	startPodsOnRedis(t)
	client := serveWeb(t, newOrderedHTTP(func(ctx context.Context) { wantLease(ctx, t) }))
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
