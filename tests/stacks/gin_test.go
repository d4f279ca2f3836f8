package stacks_test

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/gin-contrib/cors"
	"github.com/gin-contrib/gzip"
	"github.com/gin-contrib/requestid"
	"github.com/gin-contrib/sessions"
	"github.com/gin-contrib/sessions/cookie"
	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/ginlock"
)

var ginFramework = framework{name: "gin", stacks: []stack{
	{name: "plain", allClients: true, start: startGin(nil)},
	{name: "gzip", start: startGin(nil, gzip.Gzip(gzip.BestSpeed))},
	{name: "request ID and CORS", start: startGin(nil, requestid.New(), ginCORS)},
	{name: "everything", allClients: true, start: startGin(nil, requestid.New(), ginCORS, ginBodyLimit,
		sessions.Sessions("session", cookie.NewStore([]byte("a key for the tests"))), gzip.Gzip(gzip.BestSpeed))},
	{name: "buffering timeout", timeout: respondsEarly, start: startGin(nil, requestid.New(), ginTimeout)},
	{name: "TimeoutHandler", timeout: deadlineAndEarly, start: startGin(timeoutHandler, requestid.New())},
}}

var ginCORS = cors.New(cors.Config{AllowOrigins: origins})

func ginBodyLimit(c *gin.Context) {
	c.Request.Body = http.MaxBytesReader(c.Writer, c.Request.Body, 1<<10)
}

func startGin(around func(http.Handler) http.Handler, middlewares ...gin.HandlerFunc) func(*testing.T, *service) string {
	return func(t *testing.T, s *service) string {
		engine := gin.New()
		engine.Use(gin.RecoveryWithWriter(io.Discard))
		engine.Use(middlewares...)
		engine.Use(func(c *gin.Context) {
			c.Next()
			if len(c.Errors) > 0 && !c.Writer.Written() {
				c.String(http.StatusInternalServerError, "failed")
			}
		})

		handle := func(c *gin.Context) { respondInGin(s.work(c.Request.Context(), c.Request.URL.Path), c) }
		key, locker := ginlock.Param("id"), ginlock.WithLocker(s.locks)
		engine.POST("/unlocked/:id", handle)
		engine.POST("/cooldown/:id", ginlock.By(key, locker, ginlock.WithCooldown(time.Hour)), handle)
		engine.POST("/replay/:id", ginlock.By(key, locker, ginlock.WithReplay(time.Hour)), handle)

		if around != nil {
			return s.serve(t, around(engine))
		}
		return s.serve(t, engine)
	}
}

func respondInGin(tr *trial, c *gin.Context) {
	if _, hasSessions := c.Get(sessions.DefaultKey); hasSessions {
		session := sessions.Default(c)
		session.Set("order", 42)
		if err := session.Save(); err != nil {
			panic(err)
		}
	}

	switch tr.style.name {
	case "JSON":
		c.JSON(http.StatusCreated, order)
	case "bare 200":
		c.Status(http.StatusOK)
	case "bare 204":
		c.AbortWithStatus(http.StatusNoContent)
	case "303":
		c.Redirect(http.StatusSeeOther, "/orders/42")
	case "file":
		c.File(tr.file)
	case "half a stream and an error":
		writeRows(c.Writer, 2)
		_ = c.Error(errDatabase)
	case "error":
		_ = c.Error(errDatabase)
	default:
		tr.style.respond(tr.service, c.Writer, c.Request)
	}
}

// ginTimeout is the usual kind of timeout middleware for gin. It runs the handlers in a goroutine
// with a buffering writer. After the timeout it responds 408 and discards what they write.
func ginTimeout(c *gin.Context) {
	w := c.Writer
	buffer := &timeoutBuffer{ResponseWriter: w, header: w.Header().Clone()}
	c.Writer = buffer

	// The server reads its own request's Body when the timeout responds, so the handlers get a copy.
	c.Request = c.Request.WithContext(c.Request.Context())
	timer := time.NewTimer(timeoutOf(c.Request))
	defer timer.Stop()

	panicked := make(chan any, 1)
	go func() {
		defer func() { panicked <- recover() }()
		c.Next()
	}()

	select {
	case p := <-panicked:
		c.Writer = w
		if p != nil {
			panic(p)
		}
		maps.Copy(w.Header(), buffer.header)
		w.WriteHeader(buffer.Status())
		_, _ = w.Write(buffer.body.Bytes())
	case <-timer.C:
		buffer.timeOut()
		<-panicked // gin must not reuse the context before the handlers have finished
	}
}

type timeoutBuffer struct {
	gin.ResponseWriter
	header http.Header

	mu       sync.Mutex
	body     bytes.Buffer
	status   int
	timedOut bool
}

func (b *timeoutBuffer) timeOut() {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.timedOut = true
	b.ResponseWriter.Header().Set("Content-Length", "0")
	b.ResponseWriter.WriteHeader(http.StatusRequestTimeout)
	b.ResponseWriter.Flush()
}

func (b *timeoutBuffer) Header() http.Header { return b.header }
func (b *timeoutBuffer) WriteHeaderNow()     {}
func (b *timeoutBuffer) Flush()              {}

func (b *timeoutBuffer) WriteString(s string) (int, error) { return b.Write([]byte(s)) }

func (b *timeoutBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.timedOut {
		return 0, nil
	}
	return b.body.Write(p)
}

func (b *timeoutBuffer) WriteHeader(status int) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if status > 0 && b.body.Len() == 0 {
		b.status = status
	}
}

func (b *timeoutBuffer) Status() int {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.timedOut || b.status == 0 {
		return b.ResponseWriter.Status()
	}
	return b.status
}

func (b *timeoutBuffer) Written() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.timedOut || b.body.Len() > 0
}
