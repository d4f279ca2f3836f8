package fiberlock_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/recover"
	"github.com/valyala/fasthttp"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestMain(m *testing.M) { adaptertest.MainWithFasthttp(m) }

func adapter(config fiber.Config) adaptertest.HTTP {
	return adaptertest.HTTP{
		Mount:            func(_ *testing.T, routes ...adaptertest.Route) http.Handler { return mount(config, routes) },
		Levels:           []adaptertest.Level{adaptertest.AtRoute, adaptertest.AtGroup, adaptertest.AtRouter},
		ReadsPlusAsSpace: config.UnescapePath,
		Accessors:        accessors,
		Binders:          binders,
		Buffered:         true,
		Skip: map[string]string{
			"query with a large unbound upload": "fiber binds every +json type",
			"too many cookies":                  "fasthttp has no such limit",
		},
	}
}

func TestLinks(t *testing.T) {
	adaptertest.WantNoLinks(t, adaptertest.Gin, adaptertest.Echo, adaptertest.Protobuf, adaptertest.Chi, adaptertest.GRPC,
		adaptertest.OpenTelemetry, adaptertest.Breaker, adaptertest.Miniredis, "testing")
}

var keys = adaptertest.Keys[fiberlock.KeyFunc]{
	Param: fiberlock.Param, Query: fiberlock.Query, Header: fiberlock.Header, Cookie: fiberlock.Cookie,
	Form: fiberlock.Form, JSON: fiberlock.JSON, BodyHash: fiberlock.BodyHash, Named: fiberlock.Named, Join: fiberlock.Join,
	Int: fiberlock.Int, UUID: fiberlock.UUID, JSONHash: fiberlock.JSONHash, Optional: fiberlock.Optional,
	Custom: func(key func(*http.Request) (string, error)) fiberlock.KeyFunc {
		return func(c fiber.Ctx) (string, error) { return key(requestOf(c)) }
	},
}

var options = adaptertest.OptionSet[fiberlock.Option]{
	Locker: fiberlock.WithLocker, Acquire: fiberlock.WithAcquire, Cooldown: fiberlock.WithCooldown, RetryAfter: fiberlock.WithRetryAfter,
	Replay: fiberlock.WithReplay, MaxReplay: fiberlock.WithMaxReplay, Detached: fiberlock.WithDetached,
	PerRoute: fiberlock.WithPerRoute, MaxBody: fiberlock.WithMaxBody, AllowDegraded: fiberlock.WithAllowDegraded,
	Skipper: func(skip func(*http.Request) bool) fiberlock.Option {
		return fiberlock.WithSkipper(func(c fiber.Ctx) bool { return skip(requestOf(c)) })
	},
	ErrorHandler: func(handle func(http.ResponseWriter, *http.Request, error)) fiberlock.Option {
		return fiberlock.WithErrorHandler(func(c fiber.Ctx, err error) error {
			return callHTTP(c, func(w http.ResponseWriter, r *http.Request) error { handle(w, r, err); return nil })
		})
	},
	Success: func(ok func(int) bool) fiberlock.Option {
		return fiberlock.WithSuccess(func(c fiber.Ctx, _ error) bool { return ok(c.Response().StatusCode()) })
	},
}

var api = adaptertest.Idempotency[fiberlock.KeyFunc, fiberlock.Option, fiber.Handler]{
	Keys: keys, Options: options, By: fiberlock.By, Idempotency: fiberlock.Idempotency, Optional: fiberlock.Optional,
	WithFailOpen: fiberlock.WithFailOpen, WithReplayHeader: fiberlock.WithReplayHeader, WithFingerprint: fiberlock.WithFingerprint,
	WithoutFingerprint: fiberlock.WithoutFingerprint, ByParam: fiberlock.ByParam,
	Buffered: true,
	Mount: func(middlewares []fiber.Handler, handle func(adaptertest.Handling) error) http.Handler {
		app := newApp(fiber.Config{StreamRequestBody: true})
		for _, middleware := range middlewares {
			app.Use(middleware)
		}
		app.All("/o/:id", func(c fiber.Ctx) error {
			return callHTTP(c, func(w http.ResponseWriter, r *http.Request) error {
				return handle(adaptertest.Handling{
					W: w, R: r,
					MarkFailed: func() { fiberlock.MarkFailed(c) },
					MarkDone:   func() { fiberlock.MarkDone(c) },
				})
			})
		})
		return asHTTP(app)
	},
}

func mount(config fiber.Config, routes []adaptertest.Route) http.Handler {
	app := newApp(config)
	for _, r := range routes {
		lock := fiberlock.By(keys.Make(r.Key), options.Make(r.Options)...)
		handler := func(c fiber.Ctx) error { return callHTTP(c, r.Handler) }
		methods, path := []string{r.Method}, strings.Replace(r.Path, "*rest", "*", 1)

		switch r.Level {
		case adaptertest.AtRouter:
			app.Use(lock)
			app.Add(methods, path, handler)
		case adaptertest.AtGroup:
			app.Group("/g", lock).Add(methods, path[len("/g"):], handler)
		default:
			app.Add(methods, path, lock, handler)
		}
	}
	return asHTTP(app)
}

func keyOf(link adaptertest.Link) fiberlock.KeyFunc {
	if link.IsKeyless {
		return fiberlock.Optional(fiberlock.Header("Absent"))
	}
	return fiberlock.Param("id")
}

func mountChain(chain []adaptertest.Link) http.Handler {
	app := newApp(fiber.Config{})
	for _, link := range chain {
		if link.Step == nil {
			app.Post("/:id", fiberlock.By(keyOf(link), options.Make(link.Lock)...))
		} else {
			app.Post("/:id", asHandler(link.Step))
		}
	}
	return asHTTP(app)
}

func asHandler(step func(adaptertest.Actions)) fiber.Handler {
	return func(c fiber.Ctx) (err error) {
		step(adaptertest.Actions{
			Context: c.Context, SetContext: c.SetContext, Self: c,
			Next:       func() { err = c.Next() },
			NoteStatus: func(status int) { c.Status(status) },
			NoContent:  func(status int) { c.Status(status) },
			JSON:       func(status int) { err = c.Status(status).JSON("body") },
			Error:      func(failure error) { err = failure },
			MarkDone:   func() { fiberlock.MarkDone(c) },
			MarkFailed: func() { fiberlock.MarkFailed(c) },

			Lease: func() (*core.Lease, bool) { return fiberlock.Lease(c) },
		})
		return err
	}
}

// The shared suite is written for net/http. The rest of this file carries its requests into fiber,
// through fasthttp's own parser, and lets its handlers write to fiber's response.

type (
	httpRequestKey struct{}
	fiberCtxKey    struct{}
)

func newApp(config fiber.Config) *fiber.App {
	app := fiber.New(config)
	app.Use(recover.New(), func(c fiber.Ctx) error {
		c.SetContext(c.Locals(httpRequestKey{}).(*http.Request).Context())
		return c.Next()
	})
	return app
}

func asHTTP(app *fiber.App) http.Handler {
	handle := app.Handler()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var ctx fasthttp.RequestCtx
		ctx.Init(new(fasthttp.Request), nil, nil)
		if err := readInto(&ctx.Request, r, app.Config().StreamRequestBody); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		ctx.SetUserValue(httpRequestKey{}, r)
		setHeader(&ctx.Response, w.Header())

		handle(&ctx)

		clear(w.Header())
		for name, value := range ctx.Response.Header.All() {
			w.Header().Add(string(name), string(value))
		}
		w.WriteHeader(ctx.Response.StatusCode())
		if body := ctx.Response.Body(); len(body) > 0 {
			_, _ = w.Write(body)
		}
	})
}

func readInto(to *fasthttp.Request, r *http.Request, isStreamed bool) error {
	var wire bytes.Buffer
	wire.WriteString(r.Method + " " + r.URL.RequestURI() + " HTTP/1.1\r\nHost: " + r.Host + "\r\n")
	_ = r.Header.WriteSubset(&wire, map[string]bool{"Content-Length": true, "Host": true})
	wire.WriteString("\r\n")
	if err := to.Header.Read(bufio.NewReaderSize(&wire, wire.Len())); err != nil {
		return err
	}

	if isStreamed && r.ContentLength != 0 {
		to.SetBodyStream(io.NopCloser(r.Body), int(r.ContentLength))
		return nil
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	to.Header.SetContentLength(len(body))
	return to.ContinueReadBody(bufio.NewReader(bytes.NewReader(body)), 0)
}

func setHeader(response *fasthttp.Response, header http.Header) {
	for name, values := range header {
		for _, value := range values {
			response.Header.Add(name, value)
		}
	}
}

func requestOf(c fiber.Ctx) *http.Request {
	r := c.Locals(httpRequestKey{}).(*http.Request).WithContext(context.WithValue(c.Context(), fiberCtxKey{}, c))
	r.Body = io.NopCloser(&lazyBody{c: c})
	return r
}

// lazyBody leaves fiber's body alone unless it is read.
type lazyBody struct {
	c fiber.Ctx
	r io.Reader
}

func (b *lazyBody) Read(p []byte) (int, error) {
	if b.r == nil {
		b.r = bytes.NewReader(b.c.Request().Body())
	}
	return b.r.Read(p)
}

func callHTTP(c fiber.Ctx, handler func(http.ResponseWriter, *http.Request) error) error {
	w := &fiberWriter{c: c, header: http.Header{}}
	for name, value := range c.Response().Header.All() {
		w.header.Add(string(name), string(value))
	}
	w.header.Del("Content-Type") // fasthttp's default
	return handler(w, requestOf(c))
}

type fiberWriter struct {
	c           fiber.Ctx
	header      http.Header
	wroteHeader bool
}

func (w *fiberWriter) Header() http.Header { return w.header }

func (w *fiberWriter) WriteHeader(status int) {
	if !w.wroteHeader {
		w.wroteHeader = true
		w.c.Response().Header.Reset()
		w.c.Status(status)
		setHeader(w.c.Response(), w.header)
	}
}

func (w *fiberWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.c.Write(b)
}

func (w *fiberWriter) Flush() { w.WriteHeader(http.StatusOK) }
