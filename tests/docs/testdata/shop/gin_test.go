package shop

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

func TestGin_LockAndReplay(t *testing.T) {
	startPodsOnRedis(t)
	r, auth, pay := gin.New(), ginAuth, ginPay
	//docs:block docs/gin.md as set by auth
	//docs:block docs/gin.md ginlock.ByParam("order"), pay)

	client := serveWeb(t, r)
	client.wantAuthenticated()
	client.wantOrderLocked()
	client.wantReplayed()
}

func TestGin_ErrorHandler(t *testing.T) {
	startPodsOnRedis(t)
	r, pay := gin.New(), ginPay
	//docs:block docs/gin.md ginlock.WithErrorHandler(
	wantEqual(t, "the rejection", serveWeb(t, r).wantOrderLocked().body, `{"message":"this order is being paid"}`)
}

// A client that got the middleware's 500 does not get a stored 204 for its retry.
func TestGin_ErrorMiddleware(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, auth, user := s.r, s.auth, sessionUser
		//docs:block docs/gin.md renderErrors
		r.POST("/cart", s.handle)

		req := keyedPost("/cart", "a")
		s.respond = func(c *gin.Context) { c.Status(http.StatusNoContent); _ = c.Error(errWork) }
		s.want("an error after the status", req, http.StatusInternalServerError, 1)
		s.respond = func(c *gin.Context) { c.Status(http.StatusNoContent) }
		s.want("its retry", req, http.StatusNoContent, 1)
		s.want("a retry of the success", req, http.StatusNoContent, 0)
	})
}

func TestGin_ErrorMiddlewareBehindTimeout(t *testing.T) {
	for name, timeout := range ginTimeouts {
		withPods(t, func(t *testing.T) {
			r, auth, user := gin.New(), ginAuth, userHeader
			r.Use(timeout)
			//docs:block docs/gin.md renderErrors
			r.POST("/cart", func(c *gin.Context) { _ = c.Error(errWork) })

			got := send(t.Context(), r, "/cart", "", "User", "ada", "Idempotency-Key", "k")
			wantEqual(t, "the body behind "+name, got.Body.String(), `{"message":"internal error"}`)
		})
	}
}

// With NoRoute exempt, a forwarded request is treated as one for the route that it reaches.
func TestGin_HandleContext(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		s.r.Use(s.auth, ginlock.Idempotency(sessionUser, time.Hour,
			ginlock.WithSkipper(func(c *gin.Context) bool { return c.FullPath() == "" || c.FullPath() == "/tokens" })))
		s.r.POST("/cart", s.handle)
		s.r.POST("/tokens", s.handle)
		s.r.NoRoute(func(c *gin.Context) {
			c.Request.URL.Path = strings.TrimPrefix(c.Request.URL.Path, "/v1")
			s.r.HandleContext(c)
		})

		for path, reruns := range map[string]int32{"/v1/cart": 0, "/v1/tokens": 1} {
			s.want(path, keyedPost(path, path), http.StatusCreated, 1)
			s.want(path+", retried", keyedPost(path, path), http.StatusCreated, reruns)
		}
	})
}

func TestGin_WithSuccess(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, auth, user := s.r, s.auth, sessionUser
		//docs:block docs/gin.md ginlock.WithSuccess(
		s.wantIdempotency(http.StatusCreated)

		for status, reruns := range map[int]int32{200: 0, 204: 0, 303: 0, 402: 0, 400: 1, 503: 1} {
			s.respond = func(c *gin.Context) { c.Status(status) }
			req := keyedPost("/cart", http.StatusText(status))
			s.want(req.key, req, status, 1)
			s.want(req.key+", retried", req, status, reruns)
		}

		// This response cannot be stored, so accepting it would report the unpaid order as completed.
		s.respond = func(c *gin.Context) { _ = c.AbortWithError(http.StatusPaymentRequired, errWork) }
		s.want("a decline with an error", keyedPost("/cart", "aborted"), http.StatusPaymentRequired, 1)
		s.want("its retry", keyedPost("/cart", "aborted"), http.StatusPaymentRequired, 1)
	})
}

// These declarations stand for those that oapi-codegen generates.
type (
	MiddlewareFunc   func(*gin.Context)
	GinServerOptions struct{ Middlewares []MiddlewareFunc }
)

const bearerAuthScopes = "bearerAuth.Scopes"

func RegisterHandlersWithOptions(router gin.IRouter, handler gin.HandlerFunc, options GinServerOptions) {
	router.POST("/orders/:order/pay", func(c *gin.Context) {
		c.Set(bearerAuthScopes, []string{"pay"}) // after the group's middlewares
		for _, middleware := range options.Middlewares {
			if middleware(c); c.IsAborted() {
				return
			}
		}
		handler(c)
	})
	router.POST("/orders", func(c *gin.Context) { c.Status(http.StatusCreated) })
	router.GET("/orders/:order", ginNothing)
}

func TestGin_GeneratedServer(t *testing.T) {
	t.Run("c as the context", func(t *testing.T) {
		testGeneratedServer(t, func(ctx context.Context) context.Context { return ctx })
	})
	t.Run("a copy of c", func(t *testing.T) { testGeneratedServer(t, strictContext) })
}

// strictContext returns the context with which a strict handler continues.
func strictContext(ctx context.Context) context.Context {
	//docs:block docs/gin.md ctx.(*gin.Context)
	return ctx
}

func TestGin_StrictContext(t *testing.T) {
	c, _ := gin.CreateTestContext(httptest.NewRecorder())
	c.Request = httptest.NewRequest(http.MethodPost, payPath, nil)
	c.Set("userID", "ada")
	ctx := strictContext(c)

	c.Set("userID", "bob") // gin reuses c for another request
	wantEqual(t, "the user", ctx.Value("userID"), any("ada"))
	wantEqual(t, "the context of a unit test", strictContext(t.Context()), t.Context())
}

func testGeneratedServer(t *testing.T, contextOf func(context.Context) context.Context) {
	startPodsOnRedis(t)
	r, identify, user := gin.New(), ginAuth, sessionUser
	checkScopes := func(c *gin.Context) {
		if _, isSecured := c.Get(bearerAuthScopes); isSecured && c.GetString("userID") == "guest" {
			c.AbortWithStatus(http.StatusForbidden)
		}
	}
	handlers := func(c *gin.Context) {
		if core.Do(contextOf(c), locks, "order:"+c.Param("order"), work) != nil { // a strict handler gets c as its context
			c.Status(http.StatusBadGateway)
			return
		}
		c.String(http.StatusCreated, "paid")
	}
	//docs:block docs/gin.md RegisterHandlersWithOptions(

	client := serveWeb(t, r)
	client.wantAuthenticated()
	wantEqual(t, "a payment without the scope", client.pay("User", "guest").status, http.StatusForbidden)
	client.wantOrderLocked()
	client.wantReplayed()

	defer hold(t, "order:7")()
	wantEqual(t, "another spelling of a held order", client.do(http.MethodPost, "/orders/07/pay", "").status, http.StatusConflict)
	wantEqual(t, "a read of that order", client.do(http.MethodGet, "/orders/7", "").status, http.StatusOK)
	wantEqual(t, "a route without the parameter", client.do(http.MethodPost, "/orders", "").status, http.StatusCreated)
}

func TestGin_CommitFailsAfterTheResponse(t *testing.T) {
	withPods(t, func(t *testing.T) {
		r := newOrderedGin("deadline", func(c *gin.Context) {
			c.Next()
			ginlock.MarkFailed(c)
			c.Status(http.StatusInternalServerError)
		}, ginPay)

		runs := countWork(0)
		for range 2 {
			wantEqual(t, "the status", send(t.Context(), r, payPath, "", "User", "ada", "Idempotency-Key", "k").Code, http.StatusCreated)
		}
		wantEqual(t, "runs", runs.Load(), 2)
	})
}
