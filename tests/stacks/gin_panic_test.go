package stacks_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-contrib/gzip"
	"github.com/gin-contrib/timeout"
	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
)

// swallowPanic does what Sentry's middleware does by default: it recovers, and neither responds nor aborts.
func swallowPanic(c *gin.Context) {
	defer func() { _ = recover() }()
	c.Next()
}

// gin-contrib/timeout buffers the response, so its Written stays false after a write.
func TestGinPanic_StatusMatchesTheBody(t *testing.T) {
	withTimeout, withGzip := timeout.New(timeout.WithTimeout(longTimeout)), gzip.Gzip(gzip.BestSpeed)
	stacks := map[string]gin.HandlersChain{
		"plain":            {swallowPanic},
		"gzip":             {withGzip, swallowPanic},
		"timeout":          {withTimeout, swallowPanic},
		"timeout and gzip": {withTimeout, withGzip, swallowPanic},
	}
	locks := map[string]func(ginlock.Option) gin.HandlerFunc{
		"lock": func(locker ginlock.Option) gin.HandlerFunc { return ginlock.ByParam("id", locker) },
		"replay": func(locker ginlock.Option) gin.HandlerFunc {
			return ginlock.By(ginlock.Param("id"), locker, ginlock.WithReplay(time.Hour))
		},
		"no key": func(locker ginlock.Option) gin.HandlerFunc {
			return ginlock.By(ginlock.Optional(ginlock.Header("Absent")), locker)
		},
	}
	firstHandlers := map[string]struct {
		handle gin.HandlerFunc
		want   string
	}{
		"after a response": {func(c *gin.Context) { c.String(http.StatusCreated, "paid") }, "201 paid"},
		"after a status":   {func(c *gin.Context) { c.Status(http.StatusCreated) }, "500 "},
		"after nothing":    {func(*gin.Context) {}, "500 "},
	}

	for stackName, stack := range stacks {
		for lockName, newLock := range locks {
			for name, first := range firstHandlers {
				t.Run(stackName+"/"+lockName+"/"+name, func(t *testing.T) {
					engine := gin.New()
					engine.Use(stack...)
					engine.POST("/pay/:id", newLock(ginlock.WithLocker(locktest.New(t))), first.handle,
						func(*gin.Context) { panic("the session is nil") },
						func(*gin.Context) { t.Error("a handler ran after the panic") })
					server := httptest.NewServer(engine)
					defer server.Close()

					response, err := server.Client().Post(server.URL+"/pay/42", "", nil) // it accepts gzip
					if err != nil {
						t.Fatal(err)
					}
					defer response.Body.Close()
					body, err := io.ReadAll(response.Body)
					if got := fmt.Sprintf("%d %s", response.StatusCode, body); got != first.want || err != nil {
						t.Errorf("got %q and the error %v, want %q", got, err, first.want)
					}
				})
			}
		}
	}
}
