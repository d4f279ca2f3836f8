package fiberlock_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core/locktest"
)

// A lock on the app finds the first route after it that has the request's method.
func TestRoutes_UseMethodsAndOrder(t *testing.T) {
	app := fiber.New(fiber.Config{RequestMethods: []string{"GET", "HEAD", "POST", "PURGE"}, CaseSensitive: true, StrictRouting: true})
	app.Post("/:earlier/:x", func(c fiber.Ctx) error { return c.Next() })
	app.Use(fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t)), fiberlock.WithPerRoute()))
	app.Get("/:order/:x", func(c fiber.Ctx) error {
		if lease, _ := fiberlock.Lease(c); lease.Key() != c.Method()+" /:order/:x order:a" {
			t.Errorf("%s has the key %q, want %q", c.Method(), lease.Key(), c.Method()+" /:order/:x order:a")
		}
		return nil
	})
	app.Post("/A/:order", showKey)
	app.Post("/s/:order/", showKey)
	app.Post("/:x/:order", showKey)
	app.Add([]string{"PURGE"}, "/a/:order?", showKey)
	s := serve(t, app)

	for _, c := range []struct {
		method, target string
		want           result
	}{
		{"GET", "/a/b", result{status: http.StatusOK}},
		{"HEAD", "/a/b", result{status: http.StatusOK}},
		{"POST", "/A/b", result{status: http.StatusOK, body: "POST /A/:order order:b"}},
		{"POST", "/s/b/", result{status: http.StatusOK, body: "POST /s/:order/ order:b"}},
		{"POST", "/a/b", result{status: http.StatusOK, body: "POST /:x/:order order:b"}},
		{"PURGE", "/a/b", result{status: http.StatusOK, body: "PURGE /a/:order? order:b"}},
		{"PURGE", "/b/b", result{status: http.StatusMethodNotAllowed, body: "Method Not Allowed"}},
	} {
		if got := s.do(c.method, c.target, nil); got != c.want {
			t.Errorf("%s %s: %+v, want %+v", c.method, c.target, got, c.want)
		}
	}
}

type evenConstraint struct{}

func (evenConstraint) Name() string { return "even" }

func (evenConstraint) Execute(value string, _ ...string) bool {
	return strings.ContainsAny(value[len(value)-1:], "02468")
}

// The operation is the name that gin gives the route, wherever the lock is and however the client
// spells the path.
func TestRoutes_Operation(t *testing.T) {
	lock := fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t)), fiberlock.WithPerRoute())
	app := fiber.New()
	app.RegisterCustomConstraint(evenConstraint{})
	app.Post("/orders/:order<int>/pay", lock, showKey)

	group := app.Group("/group", lock)
	for i := range 100 {
		group.Post(fmt.Sprintf("/:order/step%d", i), showKey)
	}
	group.Post("/:order<even>/:x", showKey)
	group.Post("/:x/:order", showKey)
	group.Post("/flights/a/:order-:to", showKey)
	group.Post("/files/a/:order/+", showKey)
	app.Group("/prefix/:order", lock).Post("/pay", showKey)

	mounted := fiber.New()
	mounted.Use(lock)
	mounted.Post("/orders/:order", showKey)
	app.Use("/shop", mounted)
	s := serve(t, app)

	for target, want := range map[string]string{
		"/Orders/42/PAY/":         "POST /orders/:order/pay order:42",
		"/GROUP/Ab/Step77/":       "POST /group/:order/step77 order:Ab",
		"/group/42/7":             "POST /group/:order/:x order:42",
		"/group/43/7":             "POST /group/:x/:order order:7",
		"/group/flights/a/42-SFO": "POST /group/flights/a/:order-:to order:42",
		"/group/files/a/42/b/c":   "POST /group/files/a/:order/* order:42",
		"/prefix/42/pay":          "POST /prefix/:order/pay order:42",
		"/shop/orders/42":         "POST /shop/orders/:order order:42",
		"/group/a/b/c/d/e":        "Not Found",
	} {
		if got := s.post(target); got.body != want {
			t.Errorf("%s: %+v, want %q", target, got, want)
		}
	}
}

func TestRoutes_UseWithoutMatch(t *testing.T) {
	locker := fiberlock.WithLocker(locktest.New(t))
	app := fiber.New()
	app.Use("/last", fiberlock.By(fiberlock.Header("K"), locker))
	app.Use("/followed", fiberlock.By(fiberlock.Header("K"), locker))
	app.Use("/followed/proxy", pay)
	app.Use("/param", fiberlock.ByParam("order", locker))
	app.Use("/param", func(c fiber.Ctx) error { return c.SendStatus(http.StatusGone) })
	s := serve(t, app)

	for target, want := range map[string]int{"/last/x": 404, "/followed/x": 404, "/followed/proxy/x": 400, "/param/x": 410} {
		if got := s.post(target); got.status != want {
			t.Errorf("%s: %+v, want %d", target, got, want)
		}
	}
}

func TestRoutes_AddedAfterUse(t *testing.T) {
	app := fiber.New()
	app.Use(fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t))))
	s := serve(t, app)
	s.post("/orders/42")

	app.Post("/orders/:order", showKey)
	app.RebuildTree()
	if got := s.post("/orders/42"); got.body != "order:42" {
		t.Errorf("the added route responded %+v, want the key order:42", got)
	}
}
