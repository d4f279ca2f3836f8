package fiberlock_test

import (
	"net/http"
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core/locktest"
)

// A lock on the app finds the first route after it that has the request's method.
func TestUse_MethodsAndOrder(t *testing.T) {
	app := fiber.New(fiber.Config{RequestMethods: []string{"GET", "HEAD", "POST", "PURGE"}, CaseSensitive: true, StrictRouting: true})
	app.Post("/:earlier/:x", func(c fiber.Ctx) error { return c.Next() })
	app.Use(fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t)), fiberlock.WithPerRoute()))
	app.Get("/:order/:x", func(c fiber.Ctx) error {
		if lease, _ := fiberlock.Lease(c); lease.Key() != c.Method()+" /:order/:x order:a" {
			t.Errorf("%s has the key %q", c.Method(), lease.Key())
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
