package fiberlock_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// The service of api streams request bodies, and this one does not.
func TestReplay_FingerprintsOfBufferedBodies(t *testing.T) {
	adaptertest.RunFingerprints(t, adaptertest.FingerprintOptions[fiberlock.KeyFunc, fiberlock.Option]{
		Keys: keys, Options: options, With: fiberlock.WithFingerprint, Without: fiberlock.WithoutFingerprint,
		Mount: func(key fiberlock.KeyFunc, opts []fiberlock.Option, handler http.HandlerFunc) http.Handler {
			app := newApp(fiber.Config{})
			app.Post("/o/:id", fiberlock.By(key, opts...), func(c fiber.Ctx) error {
				return callHTTP(c, func(w http.ResponseWriter, r *http.Request) error { handler(w, r); return nil })
			})
			return asHTTP(app)
		},
	})
}

func TestReplay_Multipart(t *testing.T) {
	form := func(content string) (body *bytes.Buffer, contentType string) {
		body = new(bytes.Buffer)
		w := multipart.NewWriter(body) // with a random boundary
		for _, name := range strings.Fields("h g f e d c b a") {
			_ = w.WriteField(name, "1")
		}
		file, _ := w.CreateFormFile("file", "a.txt")
		_, _ = io.WriteString(file, content)
		_ = w.Close()
		return body, w.FormDataContentType()
	}

	for _, config := range []fiber.Config{{}, {StreamRequestBody: true}, {DisablePreParseMultipartForm: true}} {
		app := fiber.New(config)
		app.Post("/", fiberlock.By(fiberlock.Form("a"), fiberlock.WithLocker(locktest.New(t)), fiberlock.WithReplay(time.Hour)),
			func(c fiber.Ctx) error {
				file, err := c.FormFile("file")
				if err != nil {
					return err
				}
				return c.SendString(fmt.Sprint(c.FormValue("h"), " ", file.Size))
			})
		s := serve(t, app)

		for i := range 10 {
			buffer, contentType := form("abc")
			body := io.Reader(buffer)
			if i%2 == 0 {
				body = io.MultiReader(buffer) // chunked, which fasthttp does not parse in advance
			}
			if got := s.do("POST", "/", body, "Content-Type", contentType); got != (result{200, "1 3", i > 0}) {
				t.Fatalf("streamed %v, request %d: got %+v, want 200 \"1 3\", replayed after the first request", config.StreamRequestBody, i, got)
			}
		}

		body, contentType := form("xyz")
		if got := s.do("POST", "/", body, "Content-Type", contentType); got.status != http.StatusUnprocessableEntity {
			t.Errorf("another file: got %+v, want 422", got)
		}
	}
}

func TestReplay_BehindAMiddlewareThatReadsTheRequest(t *testing.T) {
	const multipartType = "multipart/form-data; boundary=b"
	file := func(content string) string {
		return "--b\r\nContent-Disposition: form-data; name=\"a\"; filename=\"a\"\r\n\r\n" + content + "\r\n--b--\r\n"
	}

	for _, config := range []fiber.Config{{}, {DisablePreParseMultipartForm: true}, {StreamRequestBody: true}} {
		app := fiber.New(config)
		app.Use(func(c fiber.Ctx) error {
			c.FormValue("csrf")
			c.Path("/pay") // as the rewrite middleware does
			return c.Next()
		})
		app.Post("/pay", fiberlock.By(fiberlock.Header("K"), fiberlock.WithLocker(locktest.New(t)), fiberlock.WithReplay(time.Hour)), pay)
		s := serve(t, app)

		for name, c := range map[string]struct{ contentType, body, otherPath, otherBody string }{
			"another form": {formType, "a=1", "/pay", "a=2"},
			"another file": {multipartType, file("1"), "/pay", file("2")},
			"another path": {formType, "a=1", "/refund", "a=1"},
		} {
			send := func(path, body string) result {
				return s.do("POST", path, strings.NewReader(body), "K", name, "Content-Type", c.contentType)
			}
			first, retry, other := send("/pay", c.body), send("/pay", c.body), send(c.otherPath, c.otherBody)
			if first.status != http.StatusCreated || !retry.replayed || other.status != http.StatusUnprocessableEntity {
				t.Errorf("streamed %v, %s: %+v, then %+v, then %+v; want 201, a replay and 422", config.StreamRequestBody, name, first, retry, other)
			}
		}
	}
}

// fasthttp parses the form from the stream, and keeps no body.
func TestReplay_StreamedFormParsedByOuterMiddleware(t *testing.T) {
	for _, keepsBody := range []bool{false, true} {
		app := fiber.New(fiber.Config{StreamRequestBody: true, DisablePreParseMultipartForm: keepsBody})
		app.Post("/", func(c fiber.Ctx) error { c.FormValue("csrf"); return c.Next() },
			fiberlock.By(fiberlock.Header("K"), fiberlock.WithLocker(locktest.New(t)), fiberlock.WithReplay(time.Hour)), pay)
		s := serve(t, app)

		send := func(key, amount, end string) result {
			body := "--b\r\nContent-Disposition: form-data; name=\"amount\"\r\n\r\n" + amount + end
			return s.do("POST", "/", io.MultiReader(strings.NewReader(body)), "K", key, "Content-Type", "multipart/form-data; boundary=b", "Connection", "close")
		}
		const end = "\r\n--b--\r\n"
		first, retry, other := send("1", "5", end), send("1", "5", end), send("1", "5000", end)
		if first.status != http.StatusCreated || !retry.replayed || other.status != http.StatusUnprocessableEntity {
			t.Errorf("DisablePreParseMultipartForm %v: %+v, then %+v, then %+v; want 201, a replay and 422", keepsBody, first, retry, other)
		}

		truncated := s.do("POST", "/", strings.NewReader("--b\r\nContent-Disposition: form-data; name=\"amount\"\r\n\r\n5"),
			"K", "2", "Content-Type", "multipart/form-data; boundary=b")
		if truncated.status != http.StatusBadRequest || keepsBody && !strings.Contains(truncated.body, "multipart form is incomplete") {
			t.Errorf("DisablePreParseMultipartForm %v, a truncated form: %+v; want 400, which says \"multipart form is incomplete\" with that setting",
				keepsBody, truncated)
		}
	}
}

func TestReplay_ReturnedErrors(t *testing.T) {
	var runs, renderings atomic.Int32
	app := fiber.New(fiber.Config{ErrorHandler: func(c fiber.Ctx, err error) error {
		renderings.Add(1)
		return fiber.DefaultErrorHandler(c, err)
	}})
	declined := func(c fiber.Ctx) error {
		runs.Add(1)
		_ = c.SendString("half")
		return fiber.ErrPaymentRequired
	}
	opts := []fiberlock.Option{fiberlock.WithLocker(locktest.New(t)), fiberlock.WithReplay(time.Hour)}
	app.Post("/default/:key", fiberlock.By(fiberlock.Param("key"), opts...), declined)
	app.Post("/accepted/:key", fiberlock.By(fiberlock.Param("key"), append(opts,
		fiberlock.WithSuccess(func(_ fiber.Ctx, err error) bool { return errors.Is(err, fiber.ErrPaymentRequired) }))...), declined)
	s := serve(t, app)

	for target, want := range map[string]int32{"/default/1": 2, "/accepted/2": 1} {
		first, second := s.post(target), s.post(target)
		if first != (result{402, "Payment Required", false}) || second != (result{402, "Payment Required", want == 1}) {
			t.Errorf("%s: got %+v, then %+v; want 402 Payment Required twice, and only the second replayed if the error is accepted",
				target, first, second)
		}
		if runs, renderings := runs.Swap(0), renderings.Swap(0); runs != want || renderings != want {
			t.Errorf("%s: %d runs and %d renderings, want %d", target, runs, renderings, want)
		}
	}
}

func TestReplay_StreamedResponseIsCompleted(t *testing.T) {
	app := fiber.New()
	app.Post("/:key", fiberlock.By(fiberlock.Param("key"), fiberlock.WithLocker(locktest.New(t)), fiberlock.WithReplay(time.Hour)),
		func(c fiber.Ctx) error {
			c.Abandon() // as the SSE middleware does; it is no timeout
			return c.SendStreamWriter(func(w *bufio.Writer) { _, _ = w.WriteString("rows") })
		})
	s := serve(t, app)

	if first, second := s.post("/1"), s.post("/1"); first.body != "rows" || !second.isCompleted() {
		t.Errorf("got %+v, then %+v; want the body rows, then a rejection as completed", first, second)
	}
}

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

func TestReplay_NotAfterDrop(t *testing.T) {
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
