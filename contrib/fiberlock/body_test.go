package fiberlock_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestBody_HandlerStillGetsAStream(t *testing.T) {
	app := fiber.New(fiber.Config{StreamRequestBody: true})
	echoBody := func(c fiber.Ctx) error {
		body, err := io.ReadAll(c.Request().BodyStream())
		return errors.Join(err, c.Send(body))
	}
	opts := []fiberlock.Option{fiberlock.WithLocker(locktest.New(t)), fiberlock.WithMaxBody(100)}
	app.Post("/json", fiberlock.By(fiberlock.JSON("order"), opts...), echoBody)
	app.Post("/upload", fiberlock.By(fiberlock.Query("order"), opts...), echoBody)
	s := serve(t, app)

	large := strings.Repeat("x", 20_000)
	for _, c := range []struct {
		target, body string
		status       int
	}{{"/json", `{"order":42}`, 200}, {"/upload?order=42", large, 200}, {"/json", large[:200], 413}} {
		for _, body := range []io.Reader{strings.NewReader(c.body), io.MultiReader(strings.NewReader(c.body))} {
			if got := s.do("POST", c.target, body); got.status != c.status || c.status == 200 && got.body != c.body {
				t.Errorf("%s, %T: got %d %.100s, want %d, and with 200 the request's body", c.target, body, got.status, got.body, c.status)
			}
		}
	}
}

// fasthttp would parse what is left of a streamed body as the next request.
func TestBody_UnreadStreamClosesTheConnection(t *testing.T) {
	locks := locktest.New(t)
	holder, err := locks.Acquire(t.Context(), "order:busy")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = holder.Release(t.Context()) }()

	app := fiber.New(fiber.Config{StreamRequestBody: true})
	order, locker, replay := fiberlock.Param("order"), fiberlock.WithLocker(locks), fiberlock.WithReplay(time.Hour)
	readAll := func(c fiber.Ctx) error { return c.SendString(fmt.Sprint(len(c.Body()))) }
	app.Post("/lock/:order", fiberlock.By(order, locker), readAll)
	app.Post("/header", fiberlock.By(fiberlock.Header("Missing"), locker), readAll)
	app.Post("/small", fiberlock.By(fiberlock.BodyHash(), locker, fiberlock.WithMaxBody(10)), readAll)
	app.Post("/unread/:order", fiberlock.By(order, locker, replay, fiberlock.WithoutFingerprint()), readAll)
	app.Post("/read/:order", fiberlock.By(order, locker, replay), readAll)
	s := serve(t, app)

	body := strings.Repeat("x", 20<<10)
	for _, c := range []struct {
		target   string
		status   int
		isClosed bool
	}{
		{"/lock/free", http.StatusOK, false},
		{"/lock/busy", http.StatusConflict, true},
		{"/header", http.StatusBadRequest, true},
		{"/small", http.StatusRequestEntityTooLarge, true},
		{"/unread/1", http.StatusOK, false},
		{"/unread/1", http.StatusOK, true}, // replayed
		{"/read/busy", http.StatusConflict, false},
	} {
		conn, err := net.Dial("tcp", strings.TrimPrefix(s.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, fmt.Sprintf("POST %s HTTP/1.1\r\nHost: shop\r\nContent-Length: %d\r\n\r\n%s", c.target, len(body), body))

		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		_ = conn.Close()
		if response.StatusCode != c.status || response.Close != c.isClosed {
			t.Errorf("%s: %d, closed %v; want %d, %v", c.target, response.StatusCode, response.Close, c.status, c.isClosed)
		}
	}
}
