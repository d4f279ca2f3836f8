package stacks_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/compress"
	"github.com/gofiber/fiber/v3/middleware/cors"
	"github.com/gofiber/fiber/v3/middleware/recover"
	"github.com/gofiber/fiber/v3/middleware/requestid"
	"github.com/gofiber/fiber/v3/middleware/session"
	"github.com/gofiber/fiber/v3/middleware/timeout"
	"github.com/valyala/fasthttp"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

var fiberFramework = framework{
	name: "fiber", ignoresDisconnects: true,
	// fiber buffers its responses, so an error replaces half a body. Only a body stream is streamed.
	lacks: []string{"stream", "file", "undeclared trailer", "half a stream and an error", "half a stream and a panic"},
	ownStyles: []style{
		{name: "SendStreamWriter", outcome: completed},
		{name: "SendFile", outcome: completed},
		{name: "half a body and an error", outcome: failure},
	},
	stacks: []stack{
		{name: "plain", allClients: true, start: startFiber(nil)},
		{name: "gzip", start: startFiber(nil, compress.New())},
		{name: "everything", allClients: true, start: startFiber(nil, requestid.New(), cors.New(cors.Config{AllowOrigins: origins}),
			session.New(), compress.New())},
		{name: "timeout", timeout: deadlineAndEarly, start: startFiber(fiberTimeout)},
	},
}

func fiberTimeout(next fiber.Handler) fiber.Handler {
	return func(c fiber.Ctx) error {
		duration, _ := time.ParseDuration(c.Get("X-Timeout"))
		return timeout.New(next, timeout.Config{Timeout: duration})(c)
	}
}

func startFiber(around func(fiber.Handler) fiber.Handler, middlewares ...any) func(*testing.T, *service) string {
	if around == nil {
		around = func(next fiber.Handler) fiber.Handler { return next }
	}

	return func(t *testing.T, s *service) string {
		app := fiber.New(fiber.Config{BodyLimit: 1 << 10}) // fiber has this setting instead of a middleware
		app.Use(func(c fiber.Ctx) error {
			if c.Get("X-Request-Id") == secondTry {
				close(s.trial(c.Path()).retryArrived)
			}
			return c.Next()
		})
		app.Use(func(c fiber.Ctx) error {
			observer := s.trial(c.Path()).observer
			err := c.Next()
			if observer != nil {
				observer.seeFiberResponse(c.Response(), err)
			}
			return err
		})
		for _, middleware := range middlewares {
			app.Use(middleware)
		}

		upstream := &fasthttp.Client{MaxIdleConnDuration: 100 * time.Millisecond}
		handle := func(c fiber.Ctx) error { return respondInFiber(s.work(c.Context(), c.Path()), c, upstream) }
		key, locker := fiberlock.Param("id"), fiberlock.WithLocker(s.locks)
		for m, lock := range map[mode]fiber.Handler{
			unlocked: func(c fiber.Ctx) error { return c.Next() },
			cooldown: fiberlock.By(key, locker, fiberlock.WithCooldown(time.Hour)),
			replay:   fiberlock.By(key, locker, fiberlock.WithReplay(time.Hour)),
		} {
			// The timeout wraps everything that follows, so the recovery keeps it from logging each panic.
			app.Post("/"+string(m)+"/:id", around(recover.New()), lock, handle)
		}
		return listenFiber(t, app)
	}
}

func listenFiber(t *testing.T, app *fiber.App) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	app.Handler() // prepares the routes
	go func() { _ = app.Server().Serve(listener) }()
	return "http://" + listener.Addr().String()
}

func respondInFiber(tr *trial, c fiber.Ctx, upstream *fasthttp.Client) error {
	c.Cookie(&fiber.Cookie{Name: "session", Value: "secret"})
	if s := session.FromContext(c); s != nil {
		s.Set("order", 42)
	}

	switch tr.style.name {
	case "JSON":
		return c.Status(http.StatusCreated).JSON(order)
	case "bare 200":
		c.Status(http.StatusOK)
		return nil
	case "bare 204":
		return c.SendStatus(http.StatusNoContent)
	case "nothing":
		return nil
	case "303":
		return c.Redirect().To("/orders/42")
	case "302":
		return c.Redirect().Status(http.StatusFound).To("/orders/42")
	case "reverse proxy":
		request := fasthttp.AcquireRequest()
		defer fasthttp.ReleaseRequest(request)
		request.SetRequestURI(tr.upstream)
		return upstream.Do(request, c.Response()) // as fiber's proxy does
	case "trailer":
		c.Set("Trailer", "Checksum")
		return c.SendString("42,paid\n")
	case "SendStreamWriter":
		return c.SendStreamWriter(func(w *bufio.Writer) { _, _ = w.WriteString("42,paid\n") })
	case "SendFile":
		return c.SendFile(tr.file)
	case "half a body and an error":
		_, _ = c.WriteString("42,paid\n")
		return errDatabase
	case "502":
		return c.SendStatus(http.StatusBadGateway)
	case "error":
		return errDatabase
	case "panic":
		panic(errDatabase)
	default:
		return fiber.ErrNotImplemented
	}
}

// A gin and a fiber instance on one Redis exclude each other and replay each other's responses.
func TestGinAndFiberOnOneRedis(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	newLocks := func() *core.Locks {
		locks, err := core.New(core.Redis(server.Client()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = locks.Close(context.Background()) })
		return locks
	}
	running, resume := make(chan struct{}), make(chan struct{})
	pause := func() {
		running <- struct{}{}
		<-resume
	}

	// Waiting covers the time that a response may take to be stored.
	wait := core.WithWait(longTimeout)

	engine, ginLocker := gin.New(), ginlock.WithLocker(newLocks())
	engine.POST("/shops/:shop/orders", ginlock.By(ginlock.Header("Idempotency-Key"), ginLocker, ginlock.WithAcquire(wait), ginlock.WithReplay(time.Hour)),
		func(c *gin.Context) {
			c.Header("Location", "/orders/42")
			c.JSON(http.StatusCreated, gin.H{"by": "gin"})
		})
	engine.Group("/orders", ginlock.ByParam("order", ginLocker, ginlock.WithCooldown(time.Hour))).POST("/:order/pay", func(*gin.Context) { pause() })

	app, fiberLocker := fiber.New(), fiberlock.WithLocker(newLocks())
	app.Post("/shops/:shop/orders", fiberlock.By(fiberlock.Header("Idempotency-Key"), fiberLocker, fiberlock.WithAcquire(wait), fiberlock.WithReplay(time.Hour)),
		func(c fiber.Ctx) error {
			c.Location("/orders/43")
			return c.Status(http.StatusCreated).SendString("<p>by fiber, as plain text")
		})
	app.Group("/orders", fiberlock.ByParam("order", fiberLocker, fiberlock.WithCooldown(time.Hour))).
		Post("/:order<int>/pay", func(fiber.Ctx) error { pause(); return nil })

	ginURL, fiberURL := listen(t, engine), listenFiber(t, app)
	client := &http.Client{Transport: newTransport(t)}
	for id, urls := range map[string][2]string{"1": {ginURL, fiberURL}, "2": {fiberURL, ginURL}} {
		create := func(url, body string) response {
			return do(t.Context(), client, url+"/shops/a%20b/orders?x=%41", body, "Idempotency-Key", id)
		}
		first, retry, other := create(urls[0], `{"n":1}`), create(urls[1], `{"n":1}`), create(urls[1], `{"n":2}`)
		checkSameResponse(t, retry, first)
		if first.status != http.StatusCreated || other.status != http.StatusUnprocessableEntity {
			t.Errorf("first %v, another request %v", first, other)
		}

		pay := func(url string) response { return do(t.Context(), client, url+"/orders/"+id+"/pay", "") }
		paid := make(chan response, 1)
		go func() { paid <- pay(urls[0]) }()
		await(t, running, "the payment")
		during := pay(urls[1])
		resume <- struct{}{}
		<-paid
		if after := pay(urls[1]); !strings.Contains(during.body, httplock.TypeBusy) || !strings.Contains(after.body, httplock.TypeCompleted) {
			t.Errorf("during the payment %v, after it %v", during, after)
		}
	}
}

// fasthttp parses a multipart form in advance and forgets the order of its fields. A retry that goes
// to the other framework is then recognized only if its fields are sorted, but it never runs again.
func TestGinAndFiber_MultipartRetry(t *testing.T) {
	t.Parallel()
	locks := locktest.New(t, core.WithWait(longTimeout))
	client := &http.Client{Transport: newTransport(t)}
	var runs atomic.Int32

	engine := gin.New()
	ginOptions := []ginlock.Option{ginlock.WithLocker(locks), ginlock.WithReplay(time.Hour)}
	payInGin := func(c *gin.Context) { c.String(http.StatusCreated, "run %d", runs.Add(1)) }
	engine.POST("/default", ginlock.By(ginlock.Header("K"), ginOptions...), payInGin)
	engine.POST("/fields", ginlock.By(ginlock.Header("K"), append(ginOptions, ginlock.WithFingerprint(ginlock.Form("a")))...), payInGin)
	ginURL := listen(t, engine)

	send := func(url, key, fields string) response {
		var body strings.Builder
		form := multipart.NewWriter(&body) // with a random boundary
		for name := range strings.FieldsSeq(fields) {
			_ = form.WriteField(name, "1")
		}
		file, _ := form.CreateFormFile("file", "invoice.txt")
		_, _ = io.WriteString(file, "42,paid")
		_ = form.Close()
		return do(t.Context(), client, url, body.String(), "K", key, "Content-Type", form.FormDataContentType())
	}

	for _, c := range []struct {
		keepsBody    bool
		path, fields string
		want         int
	}{
		{true, "/default", "b a", http.StatusCreated},
		{false, "/default", "a b", http.StatusCreated},
		{false, "/default", "b a", http.StatusUnprocessableEntity},
		{false, "/fields", "b a", http.StatusCreated},
	} {
		app := fiber.New(fiber.Config{DisablePreParseMultipartForm: c.keepsBody})
		options := []fiberlock.Option{fiberlock.WithLocker(locks), fiberlock.WithReplay(time.Hour)}
		pay := func(c fiber.Ctx) error {
			return c.Status(http.StatusCreated).SendString(fmt.Sprint("run ", runs.Add(1)))
		}
		app.Post("/default", fiberlock.By(fiberlock.Header("K"), options...), pay)
		app.Post("/fields", fiberlock.By(fiberlock.Header("K"), append(options, fiberlock.WithFingerprint(fiberlock.Form("a")))...), pay)
		fiberURL := listenFiber(t, app)

		for first, urls := range map[string][2]string{"gin": {ginURL, fiberURL}, "fiber": {fiberURL, ginURL}} {
			key := fmt.Sprint(c, first)
			runs.Store(0)
			send(urls[0]+c.path, key, c.fields)
			retry := send(urls[1]+c.path, key, c.fields)
			if retry.status != c.want || runs.Load() != 1 {
				t.Errorf("%+v, %s first: the retry got %v after %d runs", c, first, retry, runs.Load())
			}
		}
	}
}
