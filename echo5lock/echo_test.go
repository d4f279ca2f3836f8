package echo5lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func withKeyRecorder(key *string) echo5lock.Option {
	return echo5lock.WithLocker(adaptertest.RecordingLocker(key))
}

func withRefusingLocker(err error) echo5lock.Option {
	return echo5lock.WithLocker(adaptertest.RefusingLocker(err))
}

func ok(c *echo.Context) error { return c.NoContent(http.StatusOK) }

// A service's own error handler sees the original error, logs it with its cause, and keeps its format.
func TestCustomErrorHandler(t *testing.T) {
	e := echo.New()
	var got error
	var logged bytes.Buffer
	e.Logger = slog.New(slog.NewJSONHandler(&logged, nil))
	e.HTTPErrorHandler = func(c *echo.Context, err error) {
		got = err
		c.Logger().Error("request failed", "error", err)
		var httpErr *echo.HTTPError
		if !errors.As(err, &httpErr) {
			t.Errorf("%T", err)
			return
		}
		_ = c.HTML(echo.StatusCode(err), "<p>"+httpErr.Message)
	}
	e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(&core.NotAcquiredError{Key: "id:1", RetryAfter: 30 * time.Second})))
	w := adaptertest.Post(e, "/o/1", "")
	var held *core.NotAcquiredError
	var refusal *httplock.Refusal
	if !errors.As(got, &held) || !errors.As(got, &refusal) || held.Key != "id:1" {
		t.Errorf("the handler saw %v", got)
	}
	if w.Code != http.StatusConflict || w.Header().Get("Retry-After") != "1" ||
		!strings.Contains(w.Header().Get("Content-Type"), "html") || !strings.Contains(w.Body.String(), refusal.Title) {
		t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
	}
	if !strings.Contains(logged.String(), "id:1") {
		t.Errorf("the log does not say why: %s", &logged)
	}
}

// Echo's default error handler, also where a service calls it from its own, responds with the problem.
func TestDefaultErrorHandler(t *testing.T) {
	e := echo.New()
	inner := echo.DefaultHTTPErrorHandler(true)
	e.HTTPErrorHandler = func(c *echo.Context, err error) { inner(c, fmt.Errorf("wrapped: %w", err)) }
	e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(core.ErrNotAcquired)))
	w := adaptertest.Post(e, "/o/1", "")
	if w.Code != http.StatusConflict || w.Header().Get("Content-Type") != "application/problem+json" ||
		!strings.Contains(w.Body.String(), httplock.TypeBusy) {
		t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
	}
}

func TestRefusal_ClientGone(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(context.Canceled)))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	w := httptest.NewRecorder()
	e.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/o/1", nil).WithContext(ctx))
	if w.Code != httplock.StatusClientGone || w.Body.Len() != 0 {
		t.Errorf("%d %q", w.Code, w.Body)
	}
}

func TestWithErrorHandler_Results(t *testing.T) {
	for _, q := range []struct {
		name   string
		handle func(c *echo.Context, err error) error
		status int
	}{
		{"returns the refusal", func(_ *echo.Context, err error) error { return err }, http.StatusConflict},
		{"returns its own", func(*echo.Context, error) error { return echo.ErrBadGateway }, http.StatusBadGateway},
		{"responds", func(c *echo.Context, _ error) error { return c.NoContent(http.StatusAccepted) }, http.StatusAccepted},
		{"does nothing", func(*echo.Context, error) error { return nil }, http.StatusConflict},
	} {
		e := echo.New()
		e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(core.ErrNotAcquired), echo5lock.WithErrorHandler(q.handle)))
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != q.status {
			t.Errorf("%s: %d, want %d", q.name, w.Code, q.status)
		}
	}
}

// A response counts even if a middleware's writer hides echo's own.
func TestErrorHandlerBehindAWrappedWriter(t *testing.T) {
	e := echo.New()
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			c.SetResponse(struct{ http.ResponseWriter }{c.Response()})
			return next(c)
		}
	})
	e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(core.ErrNotAcquired), echo5lock.WithErrorHandler(
		func(c *echo.Context, _ error) error { return c.String(http.StatusConflict, "mine") })))
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusConflict || w.Body.String() != "mine" {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestBy_InPre(t *testing.T) {
	key := ""
	e := echo.New()
	e.Pre(echo5lock.By(echo5lock.Query("q"), withKeyRecorder(&key)))
	e.POST("/o/:id", ok)
	if w := adaptertest.Post(e, "/o/1?q=7", ""); w.Code != http.StatusOK || key != "q:7" {
		t.Errorf("%d, key %q", w.Code, key)
	}
	key = ""
	if w := adaptertest.Post(e, "/nowhere", ""); w.Code != http.StatusNotFound || key != "" {
		t.Errorf("no route: %d, key %q", w.Code, key)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusBadRequest {
		t.Errorf("no key: %d", w.Code)
	}

	for _, middleware := range []echo.MiddlewareFunc{
		echo5lock.ByParam("id", withKeyRecorder(&key)), // a parameter before the routing
		echo5lock.By(echo5lock.Query("q"), withKeyRecorder(&key), echo5lock.WithPerRoute()),
	} {
		e = echo.New()
		e.Pre(middleware)
		e.POST("/o/:id", ok)
		if w := adaptertest.Post(e, "/o/1?q=7", ""); w.Code != http.StatusInternalServerError {
			t.Errorf("a mistake of the program: %d", w.Code)
		}
	}
}

// Wildcards, and what echo responds to itself.
func TestRoutes_WildcardsAndHosts(t *testing.T) {
	key := ""
	byRest := echo5lock.ByParam("*", withKeyRecorder(&key))
	e := echo.New()
	e.POST("/files/*", ok, byRest)
	e.Any("/any/*", ok, byRest)
	g := e.Group("/g", byRest)
	g.POST("/a/*", ok)
	for _, q := range []struct {
		method, target, want string
		status               int
	}{
		{http.MethodPost, "/files/a/b%62", "*:a/bb", 200},
		{http.MethodPut, "/any/x", "*:x", 200},
		{http.MethodPost, "/g/a/x", "*:x", 200},
		{http.MethodPost, "/g/b", "", 404},
		{http.MethodPost, "/g", "", 404},
		{http.MethodGet, "/g/b/c", "", 404},
		{http.MethodPost, "/files/", "", 400},
	} {
		key = ""
		if w := adaptertest.Send(e, q.method, q.target, ""); w.Code != q.status || key != q.want {
			t.Errorf("%s %s: %d, key %q; want %d, %q", q.method, q.target, w.Code, key, q.status, q.want)
		}
	}

	e = echo.New()
	e.Use(echo5lock.ByParam("id", withKeyRecorder(&key)))
	e.POST("/o/:id", ok)
	for method, status := range map[string]int{http.MethodOptions: 204, http.MethodGet: 405} {
		key = ""
		if w := adaptertest.Send(e, method, "/o/1", ""); w.Code != status || key != "" {
			t.Errorf("%s: %d, key %q", method, w.Code, key)
		}
	}
	e.RouteNotFound("/*", func(c *echo.Context) error { return c.NoContent(http.StatusGone) })
	key = ""
	if w := adaptertest.Post(e, "/nowhere", ""); w.Code != http.StatusGone || key != "" {
		t.Errorf("a page for what is not found: %d, key %q", w.Code, key)
	}
}

// The router's configuration decides whether handlers get a parameter decoded, and the key is the same.
func TestRouterConfigurations(t *testing.T) {
	shop, id := echo5lock.Param("shop"), echo5lock.Param("id")
	for _, config := range []echo.RouterConfig{
		{}, {UnescapePathParamValues: true}, {UseEscapedPathForMatching: true}, {UnescapePathParamValues: true, UseEscapedPathForMatching: true},
	} {
		key, read := "", ""
		pay := func(c *echo.Context) error {
			read = core.JoinKey("shop:"+c.Param("shop"), "id:"+c.Param("id"))
			return nil
		}
		e := echo.NewWithConfig(echo.Config{Router: echo.NewConcurrentRouter(echo.NewRouter(config))})
		for _, path := range []string{"/:shop/:id", "/:shop/%41/:id", "/:shop/A/:id"} {
			e.POST(path, pay, echo5lock.By(echo5lock.Join(shop, id), withKeyRecorder(&key)))
		}
		for target, want := range map[string]string{
			"/a/b":           core.JoinKey("shop:a", "id:b"),
			"/%61/b":         core.JoinKey("shop:a", "id:b"),
			"/%2541/b":       core.JoinKey("shop:%41", "id:b"),
			"/%2541/%41":     core.JoinKey("shop:%41", "id:A"),
			"/%2541/%41/%42": core.JoinKey("shop:%41", "id:B"),
		} {
			key = ""
			w := adaptertest.Post(e, target, "")
			if config.UnescapePathParamValues || config.UseEscapedPathForMatching {
				want = read // older versions of echo decode some twice; the handler's order is the one to lock
			}
			if w.Code != http.StatusOK || key != want {
				t.Errorf("%+v, %s: %d, key %q, want %q", config, target, w.Code, key, want)
			}
		}
	}
}

// A client gets no second payment by another method.
func TestAnyIsOneOperation(t *testing.T) {
	for name, opts := range map[string][]echo5lock.Option{
		"at once": {echo5lock.WithPerRoute()},
		"later":   {echo5lock.WithCooldown(time.Minute)},
	} {
		e, paid, again := echo.New(), 0, 0
		e.Any("/orders/:order/pay", func(c *echo.Context) error {
			if paid++; name == "at once" && paid == 1 {
				again = adaptertest.Send(e, "PAY", "/orders/42/pay", "").Code
			}
			return ok(c)
		}, echo5lock.ByParam("order", append(opts, echo5lock.WithLocker(locktest.New(t)))...))
		first := adaptertest.Post(e, "/orders/42/pay", "").Code
		if name == "later" {
			again = adaptertest.Send(e, "PAY", "/orders/42/pay", "").Code
		}
		if first != http.StatusOK || again != http.StatusConflict || paid != 1 {
			t.Errorf("%s: %d and %d, paid %d times", name, first, again, paid)
		}
	}
}

// A HEAD request for which the GET handler responds 500 has failed, whatever status echo reports.
func TestAutomaticHEAD(t *testing.T) {
	status := http.StatusInternalServerError
	e := echo.NewWithConfig(echo.Config{Router: echo.NewRouter(echo.RouterConfig{AutoHandleHEAD: true})})
	e.GET("/o/:id", func(c *echo.Context) error { return c.String(status, "") },
		echo5lock.ByParam("id", echo5lock.WithLocker(locktest.New(t)), echo5lock.WithCooldown(time.Minute)))
	for _, want := range []int{http.StatusInternalServerError, http.StatusOK, http.StatusConflict} {
		if w := adaptertest.Send(e, http.MethodHead, "/o/1", ""); w.Code != want {
			t.Errorf("%d, want %d", w.Code, want)
		}
		status = http.StatusOK
	}
}

func TestLease_InHandler(t *testing.T) {
	e := echo.New()
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			outer, writer := c.Request(), c.Response()
			err := func() (err error) {
				defer func() { // as a recovery does, which then uses the request
					if recover() != nil {
						err = echo.ErrBadGateway
					}
				}()
				return next(c)
			}()
			if c.Request() != outer || outer.Context().Err() != nil || c.Response() != writer {
				t.Error("the outer request and writer are not put back")
			}
			if _, found := echo5lock.Lease(c); found {
				t.Error("a lease after the handler")
			}
			return err
		}
	})
	e.POST("/o/:id", func(c *echo.Context) error {
		if lease, found := echo5lock.Lease(c); !found || lease.Key() != "id:1" {
			t.Errorf("lease %v, %v", lease, found)
		}
		if c.QueryParam("panics") != "" {
			panic("test panic")
		}
		return nil
	}, echo5lock.ByParam("id", echo5lock.WithLocker(locktest.New(t)), echo5lock.WithCooldown(time.Minute)))
	if w := adaptertest.Post(e, "/o/1?panics=1", ""); w.Code != http.StatusBadGateway {
		t.Errorf("a panic: %d", w.Code)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusOK {
		t.Errorf("%d", w.Code)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusConflict {
		t.Errorf("an empty 200 is a success: %d", w.Code)
	}
}

// An error is a failure if the handler has set a status of 200 but begun no body.
func TestCooldown_ErrorAfterBareStatus(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", func(c *echo.Context) error {
		_ = c.NoContent(http.StatusOK)
		return errors.New("failed")
	}, echo5lock.ByParam("id", echo5lock.WithLocker(locktest.New(t)), echo5lock.WithCooldown(time.Minute)))
	for range 2 {
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusOK {
			t.Errorf("%d", w.Code)
		}
	}
}

// An accepted error is rendered by the service's error handler, and replayed as it was.
func TestReplay_AcceptedError(t *testing.T) {
	runs := 0
	e := echo.New()
	e.HTTPErrorHandler = func(c *echo.Context, err error) {
		if response, _ := echo.UnwrapResponse(c.Response()); !response.Committed {
			_ = c.HTML(http.StatusPaymentRequired, "<p>"+err.Error())
		}
	}
	declined := errors.New("declined")
	e.POST("/o/:key", func(*echo.Context) error { runs++; return declined },
		echo5lock.By(echo5lock.Param("key"), echo5lock.WithLocker(locktest.New(t)), echo5lock.WithReplay(time.Hour),
			echo5lock.WithSuccess(func(_ *echo.Context, err error) bool { return errors.Is(err, declined) })))
	for range 2 {
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusPaymentRequired || w.Body.String() != "<p>declined" || runs != 1 {
			t.Errorf("%d %s, %d runs", w.Code, w.Body, runs)
		}
	}
}
