package echo5lock_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestRoutes_ByInPre(t *testing.T) {
	key := ""
	e := echo.New()
	e.Pre(echo5lock.By(echo5lock.Query("q"), withKeyRecorder(&key)))
	e.POST("/o/:id", ok)
	if w := adaptertest.Post(e, "/o/1?q=7", ""); w.Code != http.StatusOK || key != "q:7" {
		t.Errorf("got %d and the key %q, want 200 and q:7", w.Code, key)
	}
	key = ""
	if w := adaptertest.Post(e, "/nowhere", ""); w.Code != http.StatusNotFound || key != "" {
		t.Errorf("no route: got %d and the key %q, want 404 and no key", w.Code, key)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusBadRequest {
		t.Errorf("no key: got %d, want 400", w.Code)
	}

	for _, middleware := range []echo.MiddlewareFunc{
		echo5lock.ByParam("id", withKeyRecorder(&key)), // a parameter before the routing
		echo5lock.By(echo5lock.Query("q"), withKeyRecorder(&key), echo5lock.WithPerRoute()),
	} {
		e = echo.New()
		e.Pre(middleware)
		e.POST("/o/:id", ok)
		if w := adaptertest.Post(e, "/o/1?q=7", ""); w.Code != http.StatusInternalServerError {
			t.Errorf("a mistake of the program: got %d, want 500", w.Code)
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
			t.Errorf("%s: got %d and the key %q, want %d and no key", method, w.Code, key, status)
		}
	}
	e.RouteNotFound("/*", func(c *echo.Context) error { return c.NoContent(http.StatusGone) })
	key = ""
	if w := adaptertest.Post(e, "/nowhere", ""); w.Code != http.StatusGone || key != "" {
		t.Errorf("a page for what is not found: got %d and the key %q, want 410 and no key", w.Code, key)
	}
}

// The router's configuration decides whether handlers get a parameter decoded, and the key is the same.
func TestRoutes_RouterConfigurations(t *testing.T) {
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
func TestRoutes_AnyIsOneOperation(t *testing.T) {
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
			t.Errorf("%s: got %d and %d after %d payments, want 200 and 409 after 1", name, first, again, paid)
		}
	}
}

// A HEAD request for which the GET handler responds 500 has failed, whatever status echo reports.
func TestRoutes_AutomaticHEAD(t *testing.T) {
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
