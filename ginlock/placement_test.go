package ginlock_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// inSequence calls handlers one after the other, as oapi-codegen does with its Middlewares.
func inSequence(handlers ...gin.HandlerFunc) gin.HandlerFunc {
	return func(c *gin.Context) {
		for _, handler := range handlers {
			if handler(c); c.IsAborted() {
				return
			}
		}
	}
}

// wantReported checks that the log has one error for each route, and nothing else.
func wantReported(t *testing.T, logged *logtest.Buffer, routes ...string) {
	t.Helper()
	got := logged.String()
	if lines := strings.Count(got, "\n"); lines != len(routes) {
		t.Errorf("the log has %d lines, want %d:\n%s", lines, len(routes), got)
	}
	for _, route := range routes {
		want := fmt.Sprintf(`level=ERROR msg="latchkit: a lock protects nothing, because no handler follows it" route=%q next="put the lock before`, route)
		if !strings.Contains(got, want) {
			t.Errorf("got the log %q, want it to contain %q", got, want)
		}
	}
}

func TestPlacement_NoHandlerFollows(t *testing.T) {
	locker := ginlock.WithLocker(locktest.New(t))
	lock, other := ginlock.By(ada, locker), ginlock.By(ginlock.Named("other", ada), locker)
	keyless := ginlock.By(ginlock.Optional(ginlock.Header("Absent")), locker)
	madeAnew := func(c *gin.Context) { ginlock.By(ada, locker)(c) }

	for name, chain := range map[string]gin.HandlersChain{
		"after the handler":         {numberOrders(), lock},
		"two after the handler":     {numberOrders(), lock, other},
		"called by the handler":     {inSequence(lock, numberOrders())},
		"two called by the handler": {inSequence(lock, other, numberOrders())},
		"made for each request":     {inSequence(madeAnew, numberOrders())},
		"called after Next":         {inSequence((*gin.Context).Next, lock), numberOrders()},
		"called after another lock": {inSequence(other, lock), numberOrders()},
		"without a key":             {numberOrders(), keyless},
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			engine := gin.New()
			engine.POST("/", chain...)

			wantResponses(t, engine, "", "201 order 1", "201 order 2")
			wantReported(t, logged, "POST /")
		})
	}
}

func TestPlacement_MisplacedLockStillResponds(t *testing.T) {
	locker := ginlock.WithLocker(locktest.New(t))
	for name, test := range map[string]struct {
		handler      gin.HandlerFunc
		first, retry int
	}{
		"a cooldown alone": {ginlock.By(ada, locker, ginlock.WithCooldown(time.Hour)), http.StatusOK, http.StatusConflict},
		"Idempotency":      {inSequence(ginlock.Idempotency(ada, time.Hour, locker), numberOrders()), http.StatusCreated, http.StatusOK},
		"a missing key":    {ginlock.By(ginlock.Header("Absent"), locker), http.StatusBadRequest, http.StatusBadRequest},
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			engine := gin.New()
			engine.POST("/", test.handler)

			if first, retry := postWithKey(engine, "").Code, postWithKey(engine, "").Code; first != test.first || retry != test.retry {
				t.Errorf("a request and its retry got %d and %d, want %d and %d", first, retry, test.first, test.retry)
			}
			wantReported(t, logged, "POST /")
		})
	}
}

func TestPlacement_EachRouteIsReportedOnce(t *testing.T) {
	logged := logtest.Capture(t)
	handler := inSequence(ginlock.ByParam("order", ginlock.WithLocker(locktest.New(t))), numberOrders())
	routes := []string{"POST /orders/:order", "DELETE /orders/:order", "POST /refunds/:order"}
	engine := gin.New()
	for _, route := range routes {
		method, pattern, _ := strings.Cut(route, " ")
		engine.Handle(method, pattern, handler)
	}

	var clients sync.WaitGroup
	for order := range 300 {
		method, path, _ := strings.Cut(strings.Replace(routes[order%len(routes)], ":order", fmt.Sprint(order), 1), " ")
		clients.Go(func() { engine.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, path, nil)) })
	}
	clients.Wait()
	wantReported(t, logged, routes...)
}

func TestPlacement_RightPlaceLogsNothing(t *testing.T) {
	pay := func(c *gin.Context) { c.Status(http.StatusCreated) }
	forward := func(e *gin.Engine) gin.HandlerFunc {
		return func(c *gin.Context) {
			c.Request.URL.Path = "/v2"
			e.HandleContext(c)
		}
	}

	for name, test := range map[string]struct {
		want  int
		mount func(e *gin.Engine, lock gin.HandlerFunc)
	}{
		"on the route":   {201, func(e *gin.Engine, lock gin.HandlerFunc) { e.POST("/", lock, pay) }},
		"on the group":   {201, func(e *gin.Engine, lock gin.HandlerFunc) { e.Group("", lock).POST("/", pay) }},
		"on the engine":  {201, func(e *gin.Engine, lock gin.HandlerFunc) { e.Use(lock).POST("/", pay) }},
		"no response":    {200, func(e *gin.Engine, lock gin.HandlerFunc) { e.POST("/", lock, func(*gin.Context) {}) }},
		"in a wrapper":   {201, func(e *gin.Engine, lock gin.HandlerFunc) { e.POST("/", inSequence(lock), pay) }},
		"no route":       {404, func(e *gin.Engine, lock gin.HandlerFunc) { e.Use(lock).POST("/other", pay) }},
		"another method": {405, func(e *gin.Engine, lock gin.HandlerFunc) { e.Use(lock).GET("/", pay) }},
		"after an abort": {401, func(e *gin.Engine, lock gin.HandlerFunc) {
			e.POST("/", func(c *gin.Context) { c.AbortWithStatus(http.StatusUnauthorized); lock(c) }, pay)
		}},
		"skipped": {201, func(e *gin.Engine, _ gin.HandlerFunc) {
			e.POST("/", pay, ginlock.By(ada, ginlock.WithSkipper(func(*gin.Context) bool { return true })))
		}},
		"HandleContext in a route": {201, func(e *gin.Engine, lock gin.HandlerFunc) {
			e.Use(lock).POST("/", forward(e)).POST("/v2", pay)
		}},
		"HandleContext to a longer chain": {201, func(e *gin.Engine, lock gin.HandlerFunc) {
			e.POST("/", forward(e)).POST("/v2", func(*gin.Context) {}, lock, pay)
		}},
		"HandleContext in NoRoute": {201, func(e *gin.Engine, lock gin.HandlerFunc) {
			e.Use(lock).POST("/v2", pay)
			e.NoRoute(forward(e))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			locker := ginlock.WithLocker(locktest.New(t))
			for kind, lock := range map[string]gin.HandlerFunc{"By": ginlock.By(ada, locker), "Idempotency": ginlock.Idempotency(ada, time.Hour, locker)} {
				engine := gin.New()
				engine.HandleMethodNotAllowed = true
				test.mount(engine, lock)
				if got := postWithKey(engine, "").Code; got != test.want {
					t.Errorf("with %s the request got %d, want %d", kind, got, test.want)
				}
			}
			wantReported(t, logged)
		})
	}
}
