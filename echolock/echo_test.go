package echolock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func withKeyRecorder(key *string) echolock.Option {
	return echolock.WithLocker(adaptertest.RecordingLocker(key))
}

func withRefusingLocker(err error) echolock.Option {
	return echolock.WithLocker(adaptertest.RefusingLocker(err))
}

func ok(c echo.Context) error { return c.NoContent(http.StatusOK) }

// A service's own error handler sees the original error and keeps its format.
func TestCustomErrorHandler(t *testing.T) {
	e := echo.New()
	var got error
	e.HTTPErrorHandler = func(err error, c echo.Context) {
		got = err
		var httpErr *echo.HTTPError
		if !errors.As(err, &httpErr) {
			t.Errorf("%T", err)
			return
		}
		_ = c.HTML(httpErr.Code, "<p>"+fmt.Sprint(httpErr.Message))
	}
	e.POST("/o/:id", ok, echolock.ByParam("id", withRefusingLocker(&core.NotAcquiredError{Key: "id:1", RetryAfter: 30 * time.Second})))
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
}

func TestRefusal_ClientGone(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", ok, echolock.ByParam("id", withRefusingLocker(context.Canceled)))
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
		handle func(c echo.Context, err error) error
		status int
	}{
		{"returns the refusal", func(_ echo.Context, err error) error { return err }, http.StatusConflict},
		{"returns its own", func(echo.Context, error) error { return echo.ErrTeapot }, http.StatusTeapot},
		{"responds", func(c echo.Context, _ error) error { return c.NoContent(http.StatusAccepted) }, http.StatusAccepted},
		{"does nothing", func(echo.Context, error) error { return nil }, http.StatusConflict},
	} {
		e := echo.New()
		e.POST("/o/:id", ok, echolock.ByParam("id", withRefusingLocker(core.ErrNotAcquired), echolock.WithErrorHandler(q.handle)))
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != q.status {
			t.Errorf("%s: %d, want %d", q.name, w.Code, q.status)
		}
	}
}

func TestBy_InPre(t *testing.T) {
	key := ""
	e := echo.New()
	e.Pre(echolock.By(echolock.Query("q"), withKeyRecorder(&key)))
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
		echolock.ByParam("id", withKeyRecorder(&key)), // a parameter before the routing
		echolock.By(echolock.Query("q"), withKeyRecorder(&key), echolock.WithPerRoute()),
	} {
		e = echo.New()
		e.Pre(middleware)
		e.POST("/o/:id", ok)
		if w := adaptertest.Post(e, "/o/1?q=7", ""); w.Code != http.StatusInternalServerError {
			t.Errorf("a mistake of the program: %d", w.Code)
		}
	}
}

// Wildcards, hosts, and what echo responds to itself.
func TestRoutes_WildcardsAndHosts(t *testing.T) {
	key := ""
	byRest := echolock.ByParam("*", withKeyRecorder(&key))
	e := echo.New()
	e.POST("/files/*", ok, byRest)
	g := e.Group("/g", byRest)
	g.POST("/a/*", ok)
	host := e.Host("shop.example")
	host.POST("/h/*", ok, byRest)
	e.POST("/only/:id", ok)
	for _, q := range []struct {
		method, target, want string
		status               int
	}{
		{http.MethodPost, "/files/a/b%62", "*:a/bb", 200},
		{http.MethodPost, "/files/a/b%62", "*:a/bb", 200},
		{http.MethodPost, "/g/a/x", "*:x", 200},
		{http.MethodPost, "/g/b", "", 404},
		{http.MethodPost, "/g", "", 404},
		{http.MethodGet, "/g/b/c", "", 404},
		{http.MethodPost, "http://shop.example/h/x", "*:x", 200},
		{http.MethodPost, "http://other.example/h/x", "", 404},
		{http.MethodPost, "/files/", "", 400},
	} {
		key = ""
		if w := adaptertest.Send(e, q.method, q.target, ""); w.Code != q.status || key != q.want {
			t.Errorf("%s %s: %d, key %q; want %d, %q", q.method, q.target, w.Code, key, q.status, q.want)
		}
	}

	e.Router().Add(http.MethodPost, "/past/:id", echolock.ByParam("id", withKeyRecorder(&key))(ok)) // in no list of routes
	if w := adaptertest.Post(e, "/past/7", ""); w.Code != http.StatusOK || key != "id:7" {
		t.Errorf("a route of the router: %d, key %q", w.Code, key)
	}

	e = echo.New()
	e.Use(echolock.ByParam("id", withKeyRecorder(&key)))
	e.POST("/o/:id", ok)
	e.RouteNotFound("/*", func(c echo.Context) error { return c.NoContent(http.StatusGone) })
	for method, status := range map[string]int{http.MethodOptions: 204, http.MethodGet: 405} {
		key = ""
		if w := adaptertest.Send(e, method, "/o/1", ""); w.Code != status && w.Code != http.StatusGone || key != "" {
			t.Errorf("%s: %d, key %q", method, w.Code, key)
		}
	}
}

func TestLease_InHandler(t *testing.T) {
	e := echo.New()
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			outer, writer := c.Request(), c.Response().Writer
			err := func() (err error) {
				defer func() { // as a recovery does, which then uses the request
					if recover() != nil {
						err = echo.ErrTeapot
					}
				}()
				return next(c)
			}()
			if c.Request() != outer || outer.Context().Err() != nil || c.Response().Writer != writer {
				t.Error("the outer request and writer are not put back")
			}
			if _, found := echolock.Lease(c); found {
				t.Error("a lease after the handler")
			}
			return err
		}
	})
	e.POST("/o/:id", func(c echo.Context) error {
		if lease, found := echolock.Lease(c); !found || lease.Key() != "id:1" {
			t.Errorf("lease %v, %v", lease, found)
		}
		if c.QueryParam("panics") != "" {
			panic("test panic")
		}
		return nil
	}, echolock.ByParam("id", echolock.WithLocker(locktest.New(t)), echolock.WithCooldown(time.Minute)))
	if w := adaptertest.Post(e, "/o/1?panics=1", ""); w.Code != http.StatusTeapot {
		t.Errorf("a panic: %d", w.Code)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusOK {
		t.Errorf("%d", w.Code)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusConflict {
		t.Errorf("an empty 200 is a success: %d", w.Code)
	}
}

func TestLeaseLost_Response(t *testing.T) {
	locks := locktest.New(t)
	for _, writes := range []bool{false, true} {
		e := echo.New()
		var got error
		e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error { got = next(c); return got }
		})
		e.POST("/o/:id", func(c echo.Context) error {
			if err := locks.ForceRelease(context.Background(), "id:1"); err != nil {
				t.Error(err)
			}
			<-c.Request().Context().Done()
			if writes {
				_ = c.String(http.StatusOK, "done")
			}
			return fmt.Errorf("query: %w", c.Request().Context().Err())
		}, echolock.ByParam("id", echolock.WithLocker(locks)))
		w := adaptertest.Post(e, "/o/1", "")
		if writes && (w.Code != http.StatusOK || w.Body.String() != "done" || errors.Is(got, core.ErrLost)) {
			t.Errorf("a written response: %d %s, %v", w.Code, w.Body, got)
		}
		if !writes && (w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") != "1" || !errors.Is(got, core.ErrLost)) {
			t.Errorf("%d, %v", w.Code, got)
		}
	}
}

// An error is a failure if the handler has set a status of 200 but begun no body.
func TestCooldown_ErrorAfterBareStatus(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", func(c echo.Context) error {
		_ = c.NoContent(http.StatusOK)
		return errors.New("failed")
	}, echolock.ByParam("id", echolock.WithLocker(locktest.New(t)), echolock.WithCooldown(time.Minute)))
	for range 2 {
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusOK {
			t.Errorf("%d", w.Code)
		}
	}
}

func TestAbortHandlerPanicsThrough(t *testing.T) {
	locks := locktest.New(t)
	e := echo.New()
	e.POST("/o/:id", func(echo.Context) error { panic(http.ErrAbortHandler) }, echolock.ByParam("id", echolock.WithLocker(locks)))
	func() {
		defer func() {
			if p := recover(); p != http.ErrAbortHandler {
				t.Errorf("panic %v", p)
			}
		}()
		adaptertest.Post(e, "/o/1", "")
	}()
	lease, err := locks.Acquire(context.Background(), "id:1")
	if err != nil {
		t.Fatal(err)
	}
	_ = lease.Release(context.Background())
}

func TestByParam_PanicsWithReplay(t *testing.T) {
	defer func() {
		if text := fmt.Sprint(recover()); !strings.Contains(text, `echolock.By(echolock.Join(user, echolock.Header("Idempotency-Key")), echolock.WithReplay(`) {
			t.Errorf("no recipe: %s", text)
		}
	}()
	echolock.ByParam("order", echolock.WithReplay(time.Hour))
}

// An accepted error is rendered by the service's error handler, and replayed as it was.
func TestReplay_AcceptedError(t *testing.T) {
	runs := 0
	e := echo.New()
	e.HTTPErrorHandler = func(err error, c echo.Context) {
		if !c.Response().Committed {
			_ = c.HTML(http.StatusPaymentRequired, "<p>"+err.Error())
		}
	}
	declined := errors.New("declined")
	e.POST("/o/:key", func(echo.Context) error { runs++; return declined },
		echolock.By(echolock.Param("key"), echolock.WithLocker(locktest.New(t)), echolock.WithReplay(time.Hour),
			echolock.WithSuccess(func(_ echo.Context, err error) bool { return errors.Is(err, declined) })))
	for range 2 {
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusPaymentRequired || w.Body.String() != "<p>declined" || runs != 1 {
			t.Errorf("%d %s, %d runs", w.Code, w.Body, runs)
		}
	}
}

// A rejection's error handler may also bypass echo's Response.
func TestWithErrorHandler_RawWriter(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", ok, echolock.ByParam("id", withRefusingLocker(core.ErrNotAcquired), echolock.WithErrorHandler(func(c echo.Context, _ error) error {
		http.Error(c.Response().Writer, "mine", http.StatusConflict)
		return nil
	})))
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusConflict || w.Body.String() != "mine\n" {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// An inner middleware may leave its writer in place, as gzip does. A rejection must not go to that
// writer.
func TestLeaseLost_InnerWriterLeftInPlace(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", func(echo.Context) error { return core.ErrLost }, echolock.ByParam("id", echolock.WithLocker(locktest.New(t))),
		func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				c.Response().Writer = httptest.NewRecorder()
				return next(c)
			}
		})
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "interrupted") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// A handler may bypass echo's Response and use the http.ResponseWriter. What it sent counts.
func TestCooldown_FailureOnRawWriter(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", func(c echo.Context) error {
		http.Error(c.Response().Writer, "failed", http.StatusBadGateway)
		return nil
	}, echolock.ByParam("id", echolock.WithLocker(locktest.New(t)), echolock.WithCooldown(time.Minute)))
	for range 2 {
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusBadGateway {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
}

// A rewritten path is the same operation, or a client could pay once for each alias.
func TestCooldown_RewrittenPath(t *testing.T) {
	e := echo.New()
	e.Pre(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			c.Request().URL.Path = strings.TrimPrefix(c.Request().URL.Path, "/api")
			return next(c)
		}
	})
	e.POST("/o/:id", ok, echolock.ByParam("id", echolock.WithLocker(locktest.New(t)), echolock.WithCooldown(time.Minute)))
	mux := http.NewServeMux()
	mux.Handle("/", e)
	if w := adaptertest.Post(mux, "/o/1", ""); w.Code != http.StatusOK {
		t.Error(w.Code)
	}
	if w := adaptertest.Post(mux, "/api/o/1", ""); w.Code != http.StatusConflict {
		t.Errorf("once more by another name: %d", w.Code)
	}
}

// A client may send the pseudo-method of echo's "not found" routes. That is neither a route nor a
// programming error.
func TestRoutes_MethodWithoutRoute(t *testing.T) {
	e := echo.New()
	e.Group("/shop", echolock.ByParam("id", echolock.WithLocker(locktest.New(t)))).GET("/o/:id", ok)
	w := httptest.NewRecorder()
	e.ServeHTTP(w, httptest.NewRequest(echo.RouteNotFound, "/shop/x", nil))
	if w.Code != http.StatusNotFound {
		t.Error(w.Code)
	}
}
