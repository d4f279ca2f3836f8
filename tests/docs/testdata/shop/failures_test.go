package shop

import (
	"compress/gzip"
	"context"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	ginzip "github.com/gin-contrib/gzip"
	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/compress"
	fiberrecover "github.com/gofiber/fiber/v3/middleware/recover"
	"github.com/gofiber/fiber/v3/middleware/timeout"
)

// In the set-up of each framework's page, a payment that has failed does not get 200.

// closingGzip closes its writer also while a panic unwinds, as gorilla's CompressHandler does.
func closingGzip(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		compressor := gzip.NewWriter(w)
		defer compressor.Close()
		next.ServeHTTP(gzipWriter{w, compressor}, r)
	})
}

type gzipWriter struct {
	http.ResponseWriter
	compressor *gzip.Writer
}

func (w gzipWriter) WriteHeader(status int) {
	w.Header().Del("Content-Length")
	w.ResponseWriter.WriteHeader(status)
}

func (w gzipWriter) Write(p []byte) (int, error) { return w.compressor.Write(p) }

func TestSetUp_HandlerPanics(t *testing.T) {
	for name, serve := range map[string]func(t *testing.T) webClient{
		"gin":                 func(t *testing.T) webClient { return serveWeb(t, newOrderedGin("deadline", ginNothing, ginPay)) },
		"gin-contrib/timeout": func(t *testing.T) webClient { return serveWeb(t, newOrderedGin("gin-contrib", ginNothing, ginPay)) },
		"echo":                func(t *testing.T) webClient { return serveWeb(t, newOrderedEcho(func(context.Context) {})) },
		"net/http":            func(t *testing.T) webClient { return serveWeb(t, newOrderedHTTP(func(context.Context) {})) },
		"gin.Default": func(t *testing.T) webClient {
			r, recovery, gzip := gin.Default(), gin.RecoveryWithWriter(nil), ginzip.Gzip(ginzip.DefaultCompression)
			requestID, auth, timeout, user, transaction, pay := ginNothing, ginAuth, ginDeadline(), userHeader, ginNothing, ginPay
			//docs:block docs/gin.md transaction, pay)
			return serveWeb(t, r)
		},
		"fiber": func(t *testing.T) webClient {
			app, config, pay := fiber.New(), timeout.Config{Timeout: time.Minute}, fiberPay
			app.Use(compress.New(), fiberrecover.New())
			//docs:block docs/fiber.md timeout.New(
			return serveFiber(t, app)
		},
	} {
		t.Run(name, func(t *testing.T) {
			startPodsOnRedis(t)
			client := serve(t) // it accepts gzip

			work = func(context.Context) error { panic("the provider is nil") }
			wantEqual(t, "a payment without a key", client.pay().status, http.StatusInternalServerError)
			wantEqual(t, "a payment with a key", client.pay("Idempotency-Key", "k").status, http.StatusInternalServerError)

			countWork(0)
			wantEqual(t, "its retry", client.pay("Idempotency-Key", "k").body, "paid")
		})
	}
}

func TestSetUp_HandlerStopsAtTheTimeout(t *testing.T) {
	// ginStoppingWith returns a router whose handler calls respond if its work has failed.
	ginStoppingWith := func(respond gin.HandlerFunc) http.Handler {
		return newOrderedGin("deadline", ginNothing, func(c *gin.Context) {
			if work(c.Request.Context()) != nil {
				respond(c)
				return
			}
			c.Status(http.StatusCreated)
		})
	}

	for name, test := range map[string]struct {
		router http.Handler
		want   int
	}{
		"gin, no response": {ginStoppingWith(ginNothing), http.StatusServiceUnavailable},
		"gin, an error":    {ginStoppingWith(func(c *gin.Context) { _ = c.Error(errWork) }), http.StatusServiceUnavailable},
		"gin, a status":    {ginStoppingWith(func(c *gin.Context) { c.Status(http.StatusBadGateway) }), http.StatusBadGateway},
		"echo":             {newOrderedEcho(func(context.Context) {}), http.StatusBadGateway},
		"net/http":         {newOrderedHTTP(func(context.Context) {}), http.StatusServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			withPods(t, func(t *testing.T) {
				pay := func() int {
					return send(t.Context(), test.router, payPath, "", "User", "ada", "Idempotency-Key", "k", "Accept-Encoding", "gzip").Code
				}

				began := time.Now()
				work = func(ctx context.Context) error {
					<-ctx.Done()
					wantEqual(t, "the timeout", time.Since(began), pageTimeout)
					time.Sleep(time.Second) // so that http.TimeoutHandler responds first
					return ctx.Err()
				}
				wantEqual(t, "the payment", pay(), test.want)

				time.Sleep(2 * time.Second)
				synctest.Wait()
				countWork(0)
				wantEqual(t, "its retry", pay(), http.StatusCreated)
			})
		})
	}
}

// With replay the handler's context has a timer of its own, so the handler can return before the
// timeout's context has ended. Either timer may fire first, so the test needs many payments.
func TestSetUp_GinHandlerStopsAtOnce(t *testing.T) {
	withPods(t, func(t *testing.T) {
		r := newOrderedGin("deadline", ginNothing, func(c *gin.Context) { <-c.Request.Context().Done() })

		var wrong atomic.Int32
		var clients sync.WaitGroup
		for i := range 500 {
			clients.Go(func() {
				order := strconv.Itoa(i)
				resp := send(t.Context(), r, "/orders/"+order+"/pay", "", "User", "ada", "Idempotency-Key", order, "Accept-Encoding", "gzip")
				if resp.Code != http.StatusServiceUnavailable {
					wrong.Add(1)
				}
			})
		}
		clients.Wait()
		wantEqual(t, "payments without 503", wrong.Load(), 0)
	})
}
