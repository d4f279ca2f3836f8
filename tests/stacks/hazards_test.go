package stacks_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"
	echo5 "github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

//nolint:staticcheck // deprecated, but services still use it
var echoTimeout = middleware.TimeoutWithConfig(middleware.TimeoutConfig{Timeout: longTimeout})

// echo's Timeout returns while the lock is still at work, and echo gives the context to another user.
func TestEchoTimeout_RecycledContextIsNotTouched(t *testing.T) {
	for _, stage := range []string{"waiting", "running", "running under two locks"} {
		t.Run(stage, func(t *testing.T) { testRecycledContext(t, stage, false) })
		t.Run(stage+" with a custom context", func(t *testing.T) { testRecycledContext(t, stage, true) })
	}
}

func testRecycledContext(t *testing.T, stage string, hasCustomContext bool) {
	reached, resume, finished := make(chan struct{}), make(chan struct{}), make(chan struct{})
	pause := func() {
		close(reached)
		<-resume
	}

	locks := locktest.New(t)
	locker := echolock.WithLocker(core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
		if stage == "waiting" {
			pause()
		}
		return locks.Acquire(ctx, key, opts...)
	}))
	success := echolock.WithSuccess(func(c echo.Context, _ error) bool {
		if c.QueryParam("order") != "1" {
			t.Error("WithSuccess got a recycled context")
		}
		return true
	})

	locked := echolock.By(echolock.Query("order"), locker, success)(func(echo.Context) error { pause(); return nil })
	if stage == "running under two locks" {
		locked = echolock.By(echolock.Query("key"), locker, echolock.WithReplay(time.Hour))(locked)
	}
	handler := echoTimeout(func(c echo.Context) error {
		defer close(finished)
		if hasCustomContext {
			c = struct{ echo.Context }{c}
		}
		_ = locked(c)
		return nil
	})

	// Timeout gives up in the same way when its time is over and when the client leaves.
	ctx, giveUp := context.WithCancel(t.Context())
	go func() {
		<-reached
		giveUp()
	}()
	e := echo.New()
	e.POST("/pay", handler)
	c := e.NewContext(httptest.NewRequestWithContext(ctx, http.MethodPost, "/pay?order=1&key=1", nil), httptest.NewRecorder())
	c.SetPath("/pay")
	if err := handler(c); err != nil {
		t.Fatal(err)
	}

	// Timeout itself resets the writer after a disconnect, so only the request is compared.
	other, w := httptest.NewRequest(http.MethodPost, "/pay?order=2", nil), httptest.NewRecorder()
	c.Reset(other, w)
	close(resume)
	await(t, finished, "the lock")
	if c.Request() != other || c.Response().Committed || len(w.Header()) > 0 {
		t.Errorf("the other user has the request %v, and the response %d %v", c.Request().URL, w.Code, w.Header())
	}
}

// The handler responds after the timeout, when echo has given its context to another user.
func TestEchoTimeout_LateResponseIsReplayed(t *testing.T) {
	for status, wantRuns := range map[int]int{http.StatusCreated: 1, http.StatusBadGateway: 2} {
		ctx, giveUp := context.WithCancel(t.Context())
		recycled, finished := make(chan struct{}), make(chan struct{}, 2)
		runs := 0

		locker := echolock.WithLocker(locktest.New(t, core.WithWait(longTimeout)))
		locked := echolock.By(echolock.Query("key"), locker, echolock.WithReplay(time.Hour))(
			echolock.ByParam("order", locker)(func(c echo.Context) error {
				runs++
				giveUp()
				<-recycled
				return c.String(status, fmt.Sprint(c.Get("user"), " paid ", c.Param("order"), " by ", c.QueryParam("key")))
			}))
		handler := echoTimeout(func(c echo.Context) error {
			defer func() { finished <- struct{}{} }()
			c.Set("user", "ann")
			if status == http.StatusCreated { // the Timeout fires even if the handler's context does not end
				c.SetRequest(c.Request().WithContext(context.WithoutCancel(c.Request().Context())))
			}
			return locked(c)
		})

		e := echo.New()
		e.POST("/pay/:order", handler)
		c := e.NewContext(httptest.NewRequestWithContext(ctx, http.MethodPost, "/pay/42?key=k", nil), httptest.NewRecorder())
		e.Router().Find(http.MethodPost, "/pay/42", c)
		if err := handler(c); err != nil {
			t.Fatal(err)
		}

		other := httptest.NewRecorder()
		c.Reset(httptest.NewRequest(http.MethodPost, "/pay/7?key=other", nil), other)
		close(recycled)
		await(t, finished, "the handler")
		if other.Body.Len() > 0 || len(other.Header()) > 0 || c.Get("user") != nil {
			t.Errorf("the other user got %v %q, as %v", other.Header(), other.Body, c.Get("user"))
		}

		retry := adaptertest.Post(e, "/pay/42?key=k", "")
		if runs != wantRuns || retry.Code != status || retry.Body.String() != "ann paid 42 by k" {
			t.Errorf("the retry got %d %q after %d runs, want %d after %d", retry.Code, retry.Body, runs, status, wantRuns)
		}
	}
}

func TestEchoTimeout_OuterMiddlewareSeesWhatTheHandlerDid(t *testing.T) {
	e := echo.New()
	var logged string
	e.Use(echoTimeout, func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			c.Response().Before(func() { c.Response().Header().Set("X-Session", "saved") })
			c.QueryParams().Set("currency", "EUR")
			err := next(c)
			_, isLocked := echolock.Lease(c)
			logged = fmt.Sprintln(c.Response().Status, c.Response().Size, c.Get("receipt"), isLocked)
			return err
		}
	})
	e.POST("/pay/:order", func(c echo.Context) error {
		c.Set("receipt", 7)
		return c.String(http.StatusCreated, c.QueryParam("currency"))
	}, echolock.ByParam("order", echolock.WithLocker(locktest.New(t))))

	w := adaptertest.Post(e, "/pay/42", "")
	if logged != "201 3 7 false\n" || w.Body.String() != "EUR" || w.Header().Get("X-Session") != "saved" {
		t.Errorf("logged %q, responded %d %v %q", logged, w.Code, w.Header(), w.Body)
	}
}

// A shorter deadline inside the Timeout ends the handler's context, but the client is still waiting.
func TestEchoTimeout_ResponseAfterAnInnerDeadline(t *testing.T) {
	e := echo.New()
	var end context.CancelFunc
	var logged string
	e.Use(echoTimeout, func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			var ctx context.Context
			ctx, end = context.WithCancel(c.Request().Context())
			c.SetRequest(c.Request().WithContext(ctx))
			err := next(c)
			logged = fmt.Sprint(c.Response().Status, " ", c.Get("step"))
			return err
		}
	})
	e.POST("/pay/:order", func(c echo.Context) error {
		end()
		c.Set("step", "charge")
		return c.String(http.StatusGatewayTimeout, "too slow")
	}, echolock.ByParam("order", echolock.WithLocker(locktest.New(t))))

	if w := adaptertest.Post(e, "/pay/42", ""); w.Code != http.StatusGatewayTimeout || w.Body.String() != "too slow" {
		t.Errorf("got %d %q, want the handler's 504 and body", w.Code, w.Body)
	}
	if logged != "504 charge" {
		t.Errorf("logged %q", logged)
	}
}

// Session and timing middlewares set their headers in hooks, on either side of the lock.
func TestEchoTimeout_ResponseHooksRun(t *testing.T) {
	for name, respond := range map[string]echo.HandlerFunc{
		"response": func(c echo.Context) error { return c.String(http.StatusPaymentRequired, "declined") },
		"error":    func(echo.Context) error { return echo.ErrPaymentRequired },
	} {
		var calls []string
		hooks := func(side string) echo.MiddlewareFunc {
			return func(next echo.HandlerFunc) echo.HandlerFunc {
				return func(c echo.Context) error {
					c.Response().Before(func() { c.Response().Header().Add(side, fmt.Sprint(c.Response().Status, " ", c.Get("step"))) })
					c.Response().After(func() { calls = append(calls, side) })
					return next(c)
				}
			}
		}

		e := echo.New()
		e.POST("/pay/:order", func(c echo.Context) error {
			c.Set("step", "charge")
			return respond(c)
		}, echoTimeout, hooks("Outer"), echolock.ByParam("order", echolock.WithLocker(locktest.New(t))), hooks("Inner"))

		w := adaptertest.Post(e, "/pay/42", "")
		if got := fmt.Sprint(w.Header()["Outer"], w.Header()["Inner"], calls); got != "[402 charge] [402 charge] [Outer Inner]" {
			t.Errorf("%s: the hooks saw %s, want [402 charge] in both, and the calls [Outer Inner]", name, got)
		}
	}
}

// echo allows concurrent calls of Set. The race detector checks that copying the context does too.
func TestEchoTimeout_ConcurrentSet(t *testing.T) {
	e := echo.New()
	e.POST("/pay/:order", func(c echo.Context) error {
		done := make(chan struct{})
		defer func() { <-done }()
		c.Set("step", "charge")
		go func() {
			defer close(done)
			c.Set("receipt", 7)
		}()
		return c.NoContent(http.StatusCreated)
	}, echoTimeout, echolock.ByParam("order", echolock.WithLocker(locktest.New(t))))

	if w := adaptertest.Post(e, "/pay/42", ""); w.Code != http.StatusCreated {
		t.Errorf("got %d %q, want 201", w.Code, w.Body)
	}
}

// echo parses the query when it is first read, so until then a middleware can rewrite it.
func TestEchoTimeout_QueryRewrittenInsideTheLock(t *testing.T) {
	e := echo.New()
	e.POST("/pay/:order", func(c echo.Context) error {
		c.Request().URL.RawQuery = "currency=EUR"
		return c.String(http.StatusOK, c.QueryParam("currency"))
	}, echoTimeout, echolock.ByParam("order", echolock.WithLocker(locktest.New(t))))

	if w := adaptertest.Post(e, "/pay/42?currency=eur", ""); w.Body.String() != "EUR" {
		t.Errorf("got %d %q, want the rewritten currency EUR", w.Code, w.Body)
	}
}

// Some timeout middlewares for gin also return while the handlers are still running.
func TestGin_RecycledContextIsNotTouched(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	defer end()
	other := httptest.NewRequest(http.MethodPost, "/pay/2", nil)

	engine := gin.New()
	engine.POST("/pay/:order", func(c *gin.Context) {
		c.Next()
		if c.Request != other {
			t.Errorf("the other user has the request %v", c.Request.URL)
		}
	}, ginlock.ByParam("order", ginlock.WithLocker(locktest.New(t))), func(c *gin.Context) {
		end()
		c.Request = other // as the engine does when it reuses the context
	})
	engine.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/pay/1", nil))
}

// A timeout that sets no deadline may respond while the request is still waiting for its lock.
func TestGin_TimeoutBeforeTheHandlerStarts(t *testing.T) {
	for name, c := range map[string]struct {
		respond  gin.HandlerFunc
		wantRuns int
	}{
		"201":     {func(c *gin.Context) { c.String(http.StatusCreated, "paid") }, 1},
		"nothing": {func(*gin.Context) {}, 1},
		"502":     {func(c *gin.Context) { c.Status(http.StatusBadGateway) }, 2},
		"error":   {func(c *gin.Context) { _ = c.Error(errDatabase) }, 2},
	} {
		runs := 0
		engine := gin.New()
		engine.POST("/pay/:order", func(c *gin.Context) {
			buffer := &timeoutBuffer{ResponseWriter: c.Writer, header: http.Header{}}
			buffer.timeOut()
			c.Writer = buffer
		}, ginlock.ByParam("order", ginlock.WithLocker(locktest.New(t)), ginlock.WithCooldown(time.Hour)),
			func(*gin.Context) { runs++ }, c.respond)

		adaptertest.Post(engine, "/pay/1", "")
		adaptertest.Post(engine, "/pay/1", "")
		if runs != c.wantRuns {
			t.Errorf("%s: the handler ran %d times, want %d", name, runs, c.wantRuns)
		}
	}
}

// Around the whole of echo, a TimeoutHandler leaves the context with its request.
func TestEchoInsideTimeoutHandler_WithSuccessStillApplies(t *testing.T) {
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	finished := make(chan struct{})

	e := echo.New()
	e.POST("/pay/:key", func(c echo.Context) error {
		giveUp()
		return c.String(http.StatusPaymentRequired, "declined")
	}, echolock.By(echolock.Param("key"), echolock.WithLocker(locktest.New(t)), echolock.WithReplay(time.Hour),
		echolock.WithSuccess(func(echo.Context, error) bool { return true })))
	http.TimeoutHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(finished)
		e.ServeHTTP(w, r)
	}), longTimeout, "").ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/pay/1", nil))
	await(t, finished, "the handler")

	if w := adaptertest.Post(e, "/pay/1", ""); w.Header().Get("Idempotency-Replayed") != "true" || w.Body.String() != "declined" {
		t.Errorf("the retry got %d %v %s, want a replay of the declined payment", w.Code, w.Header(), w.Body)
	}
}

// Without the body, two different payments would have the same fingerprint.
func TestGin_BodyConsumedByOuterMiddleware(t *testing.T) {
	engine := gin.New()
	engine.Use(func(c *gin.Context) { _, _ = io.ReadAll(c.Request.Body) })
	engine.POST("/pay/:key", ginlock.By(ginlock.Param("key"), ginlock.WithLocker(locktest.New(t)), ginlock.WithReplay(time.Hour)),
		func(c *gin.Context) { c.String(http.StatusCreated, "paid") })

	for _, body := range []string{`{"amount":5}`, `{"amount":5000}`} {
		if w := adaptertest.Post(engine, "/pay/1", body); w.Code != http.StatusInternalServerError {
			t.Errorf("%s: %d %s, want 500", body, w.Code, w.Body)
		}
	}
}

func TestEcho5_ProblemDetailsHandlerKeepsOurTypes(t *testing.T) {
	for want, held := range map[string]*core.NotAcquiredError{
		httplock.TypeBusy:      {},
		httplock.TypeCompleted: {Completed: true, RetryAfter: time.Second},
	} {
		e := echo5.New()
		e.HTTPErrorHandler = echo5.ProblemDetailsHTTPErrorHandler(true)
		locker := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, held })
		e.POST("/pay/:order", func(*echo5.Context) error { return nil }, echo5lock.ByParam("order", echo5lock.WithLocker(locker)))

		w := adaptertest.Post(e, "/pay/1", "")
		var got echo5.ProblemError
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		if w.Code != http.StatusConflict || got.Type != want || got.Detail == "" || w.Header().Get("Retry-After") != "1" {
			t.Errorf("%d %v %s, want %s", w.Code, w.Header(), w.Body, want)
		}
	}
}

// The changelog gives this recipe to services that use 303 for failures too.
func TestSuccess_WithSuccessRestoresThe2xxRule(t *testing.T) {
	runs := 0
	handler := httplock.By(httplock.Query("key"), httplock.WithLocker(locktest.New(t)), httplock.WithCooldown(time.Hour),
		httplock.WithSuccess(func(_ *http.Request, status int) bool { return status/100 == 2 }),
	)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		runs++
		http.Redirect(w, r, "/form?error=1", http.StatusSeeOther)
	}))

	adaptertest.Post(handler, "/form?key=1", "")
	if w := adaptertest.Post(handler, "/form?key=1", ""); w.Code != http.StatusSeeOther || runs != 2 {
		t.Errorf("%d after %d runs", w.Code, runs)
	}
}
