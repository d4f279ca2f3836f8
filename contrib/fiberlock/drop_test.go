package fiberlock_test

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// serveTLS is like serve, with the certificate of package httptest.
func serveTLS(t *testing.T, app *fiber.App) server {
	donor := httptest.NewTLSServer(nil)
	t.Cleanup(donor.Close)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	app.Handler() // prepares the routes
	go func() { _ = app.Server().Serve(tls.NewListener(listener, donor.TLS)) }()
	return server{t, "https://" + listener.Addr().String(), donor.Client()}
}

func TestDrop_IsNotReplayed(t *testing.T) {
	const completed = http.StatusConflict
	ranAgain := result{http.StatusCreated, "second run", false}

	for name, c := range map[string]struct {
		serve func(*testing.T, *fiber.App) server
		first fiber.Handler
		want  result
	}{
		"Drop":          {serve, fiber.Ctx.Drop, ranAgain},
		"Drop with TLS": {serveTLS, fiber.Ctx.Drop, ranAgain},
		"body, Drop":    {serve, func(c fiber.Ctx) error { _ = c.SendString("pa"); return c.Drop() }, result{status: completed}},
		"End":           {serve, fiber.Ctx.End, result{http.StatusOK, "", true}},
		"body, End":     {serve, func(c fiber.Ctx) error { _ = c.SendString("paid"); return c.End() }, result{http.StatusOK, "paid", true}},
		"204, End":      {serve, func(c fiber.Ctx) error { return c.Status(http.StatusNoContent).End() }, result{http.StatusNoContent, "", true}},
	} {
		t.Run(name, func(t *testing.T) {
			var runs atomic.Int32
			app, locker := fiber.New(), fiberlock.WithLocker(locktest.New(t, core.WithWait(30*time.Second)))
			app.Post("/:key", fiberlock.By(fiberlock.Param("key"), locker, fiberlock.WithReplay(time.Hour)), func(ctx fiber.Ctx) error {
				if runs.Add(1) == 1 {
					ctx.Response().SetConnectionClose() // or the client might send its retry on this connection
					return c.first(ctx)
				}
				return ctx.Status(ranAgain.status).SendString(ranAgain.body)
			})

			s := c.serve(t, app)
			if response, err := s.client.Post(s.url+"/1", "", nil); err == nil {
				_ = response.Body.Close()
			}

			got := s.post("/1")
			if got.isCompleted() {
				got.body = ""
			}
			if got != c.want {
				t.Errorf("the retry got %+v, want %+v", got, c.want)
			}
		})
	}
}
