package fiberlock_test

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
)

const formType = "application/x-www-form-urlencoded"

// server is an app on a loopback port.
type server struct {
	t      *testing.T
	url    string
	client *http.Client
}

func serve(t *testing.T, app *fiber.App) server {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	app.Handler() // prepares the routes
	go func() { _ = app.Server().Serve(listener) }()

	client := &http.Client{Transport: new(http.Transport), Timeout: 30 * time.Second}
	t.Cleanup(func() {
		client.CloseIdleConnections()
		_ = listener.Close()
	})
	return server{t, "http://" + listener.Addr().String(), client}
}

type result struct {
	status   int
	body     string
	replayed bool
}

func (r result) isCompleted() bool { return strings.Contains(r.body, httplock.TypeCompleted) }

// do sends a request. header holds names and values in turn.
func (s server) do(method, target string, body io.Reader, header ...string) result {
	s.t.Helper()
	r, err := http.NewRequest(method, s.url+target, body)
	if err != nil {
		s.t.Fatal(err)
	}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Add(pair[0], pair[1])
	}

	response, err := s.client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return result{response.StatusCode, string(content), response.Header.Get("Idempotency-Replayed") == "true"}
}

func (s server) post(target string) result {
	s.t.Helper()
	return s.do(http.MethodPost, target, nil)
}

func TestKeys_FiberReadsMoreThanNetHTTP(t *testing.T) {
	app, locker := fiber.New(), fiberlock.WithLocker(locktest.New(t))
	app.All("/query", fiberlock.By(fiberlock.Query("order"), locker), showKey)
	app.All("/form", fiberlock.By(fiberlock.Form("order"), locker), showKey)
	app.All("/json", fiberlock.By(fiberlock.JSON("order.id"), locker), showKey)
	app.All("/cookie", fiberlock.By(fiberlock.Cookie("order"), locker), showKey)
	s := serve(t, app)

	part := func(boundary, value string) string {
		return "--" + boundary + "\r\nContent-Disposition: form-data; name=\"order\"\r\n\r\n" + value + "\r\n--" + boundary + "--\r\n"
	}
	const twoBoundaries = "multipart/form-data; boundary=a; boundary=b"
	for _, c := range []struct {
		method, target, contentType, body string
		header                            []string
		want                              int
	}{
		{target: "/query?order=7;&order=42", want: 400},
		{target: "/query?order=7%&order=42", want: 400},
		{target: "/query?order=42&order[]=7", want: 400},
		{target: "/query?order=42&or[]der=7", want: 400},
		{target: "/query?order=42&order[]=42&x=1;y", want: 200},
		{method: "DELETE", target: "/query?order=42", contentType: formType, body: "order=7", want: 400},
		{target: "/query?order=42", contentType: formType + "X", body: "order=7", want: 400},
		{target: "/query?order=42", contentType: "text/a+xml", body: "<r><order>7</order></r>", want: 400},
		{target: "/query?order=42", contentType: "application/vnd.msgpack", body: "\x81\xa5order\x07", want: 415},
		{target: "/query?order=42", contentType: "application/cbor", body: "\xa1\x65order\x07", want: 415},
		{target: "/query?order=42", contentType: "application/json", body: "text", header: []string{"Content-Encoding", "br"}, want: 415},
		{target: "/query?order=42", contentType: twoBoundaries, body: part("a", "7") + part("b", "42"), want: 400},
		{target: "/form", contentType: twoBoundaries, body: part("a", "42") + part("b", "7"), want: 200},
		{target: "/form", contentType: formType, body: "order=42&order[]=7", want: 400},
		{target: "/json?order[id]=7", contentType: "application/json", body: `{"order":{"id":42}}`, want: 400},
		{target: "/cookie", header: []string{"Cookie", "order=42; Order=7"}, want: 400},
	} {
		got := s.do(cmp.Or(c.method, "POST"), c.target, strings.NewReader(c.body), append(c.header, "Content-Type", c.contentType)...)
		if got.status != c.want || c.want == http.StatusOK && got.body != "order:42" {
			t.Errorf("%+v: %+v", c, got)
		}
	}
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
				t.Fatalf("streamed %v, request %d: %+v", config.StreamRequestBody, i, got)
			}
		}

		body, contentType := form("xyz")
		if got := s.do("POST", "/", body, "Content-Type", contentType); got.status != http.StatusUnprocessableEntity {
			t.Errorf("another file: %+v", got)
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
				t.Errorf("streamed %v, %s: %+v, then %+v, then %+v", config.StreamRequestBody, name, first, retry, other)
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
			t.Errorf("DisablePreParseMultipartForm %v: %+v, then %+v, then %+v", keepsBody, first, retry, other)
		}

		truncated := s.do("POST", "/", strings.NewReader("--b\r\nContent-Disposition: form-data; name=\"amount\"\r\n\r\n5"),
			"K", "2", "Content-Type", "multipart/form-data; boundary=b")
		if truncated.status != http.StatusBadRequest || keepsBody && !strings.Contains(truncated.body, "multipart form is incomplete") {
			t.Errorf("DisablePreParseMultipartForm %v, a truncated form: %+v", keepsBody, truncated)
		}
	}
}

func TestHijack_IsNeverASuccess(t *testing.T) {
	app := fiber.New()
	app.Post("/:order", fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t)), fiberlock.WithCooldown(time.Hour),
		fiberlock.WithSuccess(func(fiber.Ctx, error) bool { return true })),
		func(c fiber.Ctx) error {
			c.RequestCtx().HijackSetNoResponse(true)
			c.RequestCtx().Hijack(func(conn net.Conn) {
				_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 5\r\n\r\nhello")
			})
			return nil
		})
	s := serve(t, app)

	if first, second := s.post("/42"), s.post("/42"); first.body != "hello" || second != first {
		t.Errorf("%+v, then %+v", first, second)
	}
}

func TestStreamRequestBody_HandlerStillGetsAStream(t *testing.T) {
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
				t.Errorf("%s, %T: %d %.100s", c.target, body, got.status, got.body)
			}
		}
	}
}

// fiber reuses the memory of c.Get for the next request on the connection.
func TestKeyFunc_ResultIsCopied(t *testing.T) {
	keys := make(chan string, 2)
	app := fiber.New()
	app.Post("/", fiberlock.By(func(c fiber.Ctx) (string, error) { return c.Get("X-Order"), nil },
		fiberlock.WithLocker(core.LockerFunc(func(_ context.Context, key string, _ ...core.Option) (*core.Lease, error) {
			keys <- key
			return nil, nil
		}))), pay)
	s := serve(t, app)

	s.do("POST", "/", nil, "X-Order", "1111")
	s.do("POST", "/", nil, "X-Order", "2222")
	if first, second := <-keys, <-keys; first != "1111" || second != "2222" {
		t.Errorf("the keys are now %q and %q", first, second)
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
			t.Errorf("%s: %+v, then %+v", target, first, second)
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
		t.Errorf("%+v, then %+v", first, second)
	}
}

type evenConstraint struct{}

func (evenConstraint) Name() string { return "even" }

func (evenConstraint) Execute(value string, _ ...string) bool {
	return strings.ContainsAny(value[len(value)-1:], "02468")
}

// The operation is the name that gin gives the route, wherever the lock is and however the client
// spells the path.
func TestOperation(t *testing.T) {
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

func TestCooldown_OneOperationForAllSpellings(t *testing.T) {
	lock := fiberlock.By(fiberlock.Query("order"), fiberlock.WithLocker(locktest.New(t)), fiberlock.WithCooldown(time.Hour))
	app := fiber.New()
	app.Post("/wild/*", lock, pay)
	app.Group("/orders", lock).Post("/", pay).Post("/pay", pay).Post("/cancel", pay)
	app.Use("/proxy", lock, pay) // no route, but a middleware that responds
	s := serve(t, app)

	for _, path := range []string{"/wild/pay", "/wild/cancel", "/orders", "/orders/pay", "/orders/cancel", "/proxy/pay", "/proxy/cancel"} {
		first, second := s.post(path+"?order=42"), s.post(strings.ToUpper(path)+"/?order=42")
		if first.status != http.StatusCreated || !second.isCompleted() {
			t.Errorf("%s: %+v, then %+v", path, first, second)
		}
	}
}

func TestUse_NoRouteMatches(t *testing.T) {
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

func TestUse_RouteAddedLater(t *testing.T) {
	app := fiber.New()
	app.Use(fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t))))
	s := serve(t, app)
	s.post("/orders/42")

	app.Post("/orders/:order", showKey)
	app.RebuildTree()
	if got := s.post("/orders/42"); got.body != "order:42" {
		t.Errorf("%+v", got)
	}
}

func TestLease_OuterContextIsRestored(t *testing.T) {
	app := fiber.New()
	app.Use(func(c fiber.Ctx) error {
		err := c.Next()
		if _, ok := fiberlock.Lease(c); ok || c.Context().Err() != nil {
			t.Error("the outer middleware has the context of the lease")
		}
		return err
	})
	app.Post("/:order", fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t))), showKey)

	if got := serve(t, app).post("/42"); got.body != "order:42" {
		t.Errorf("%+v", got)
	}
}

func TestKeyFunc_CalledByAHandler(t *testing.T) {
	app := fiber.New()
	app.Post("/:shop", func(c fiber.Ctx) error {
		key, err := fiberlock.Join(fiberlock.Param("shop"), fiberlock.JSON("order"))(c)
		return errors.Join(err, c.SendString(key))
	})

	if got := serve(t, app).do("POST", "/a", strings.NewReader(`{"order":42}`)); got.body != core.JoinKey("shop:a", "order:42") {
		t.Errorf("%+v", got)
	}
}
