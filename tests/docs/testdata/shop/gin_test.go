package shop

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/ginlock"
)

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
	})
}
