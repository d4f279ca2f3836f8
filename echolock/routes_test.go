package echolock_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestRoutes_ByInPre(t *testing.T) {
	key := ""
	e := echo.New()
	e.Pre(echolock.By(echolock.Query("q"), withKeyRecorder(&key)))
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
		echolock.ByParam("id", withKeyRecorder(&key)), // a parameter before the routing
		echolock.By(echolock.Query("q"), withKeyRecorder(&key), echolock.WithPerRoute()),
	} {
		e = echo.New()
		e.Pre(middleware)
		e.POST("/o/:id", ok)
		if w := adaptertest.Post(e, "/o/1?q=7", ""); w.Code != http.StatusInternalServerError {
			t.Errorf("a mistake of the program: got %d, want 500", w.Code)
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
		t.Errorf("a route of the router: got %d and the key %q, want 200 and id:7", w.Code, key)
	}

	e = echo.New()
	e.Use(echolock.ByParam("id", withKeyRecorder(&key)))
	e.POST("/o/:id", ok)
	e.RouteNotFound("/*", func(c echo.Context) error { return c.NoContent(http.StatusGone) })
	for method, status := range map[string]int{http.MethodOptions: 204, http.MethodGet: 405} {
		key = ""
		if w := adaptertest.Send(e, method, "/o/1", ""); w.Code != status && w.Code != http.StatusGone || key != "" {
			t.Errorf("%s: got %d and the key %q, want %d or 410, and no key", method, w.Code, key, status)
		}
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
		t.Errorf("got status %d, want 404", w.Code)
	}
}
