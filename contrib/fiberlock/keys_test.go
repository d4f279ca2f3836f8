package fiberlock_test

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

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
		{target: "/query?order=42", contentType: "application/did+ld+json; a=b+c", body: `{"order":7}`, want: 400},
		{target: "/query?order=42", contentType: "application/did+ld+json", body: `{"order":42}`, want: 200},
		{target: "/query?order=42", contentType: "application/a+b+xml", body: "<r><order>7</order></r>", want: 400},
		{target: "/query?order=42", contentType: "application/vnd.msgpack", body: "\x81\xa5order\x07", want: 415},
		{target: "/query?order=42", contentType: "application/cbor", body: "\xa1\x65order\x07", want: 415},
		{target: "/query?order=42", contentType: "application/json", body: "text", header: []string{"Content-Encoding", "br"}, want: 415},
		{target: "/query?order=42", contentType: twoBoundaries, body: part("a", "7") + part("b", "42"), want: 400},
		{target: "/form", contentType: twoBoundaries, body: part("a", "42") + part("b", "7"), want: 200},
		{target: "/form", contentType: formType, body: "order=42&order[]=7", want: 400},
		{target: "/json?order[id]=7", contentType: "application/json", body: `{"order":{"id":42}}`, want: 400},
		{target: "/json", contentType: "application/soap+xml", body: `{"order":{"id":42},"x":"<r/>"}`, want: 415},
		{target: "/cookie", header: []string{"Cookie", "order=42; Order=7"}, want: 400},
	} {
		got := s.do(cmp.Or(c.method, "POST"), c.target, strings.NewReader(c.body), append(c.header, "Content-Type", c.contentType)...)
		if got.status != c.want || c.want == http.StatusOK && got.body != "order:42" {
			t.Errorf("%+v: got %+v, want %d, and with 200 the key order:42", c, got, c.want)
		}
	}
}

// Int and UUID accept two spellings of a value, but not beside another value that only fiber reads.
func TestKeys_TwoSpellingsAndBrackets(t *testing.T) {
	const id, otherID = "8e03978e-40d5-43e8-bc93-6894a57f9324", "00000000-0000-0000-0000-000000000007"
	for name, kind := range map[string]struct {
		canonical               func(fiberlock.KeyFunc) fiberlock.KeyFunc
		value, respelled, other string
	}{
		"Int":  {fiberlock.Int, "42", "042", "7"},
		"UUID": {fiberlock.UUID, id, strings.ToUpper(id), otherID},
	} {
		t.Run(name, func(t *testing.T) {
			app, locker := fiber.New(), fiberlock.WithLocker(locktest.New(t))
			query, form := kind.canonical(fiberlock.Query("order")), kind.canonical(fiberlock.Form("order"))
			app.Post("/query", fiberlock.By(query, locker), showKeyAndOrder((*fiber.Bind).Query))
			app.Post("/optional", fiberlock.By(fiberlock.Optional(query), locker), showKeyAndOrder((*fiber.Bind).Query))
			app.Post("/form", fiberlock.By(form, locker), showKeyAndOrder((*fiber.Bind).Form))
			s := serve(t, app)

			twoSpellings := "order=" + kind.value + "&order=" + kind.respelled
			wantBody := "locked order:" + kind.value + ", bound " + kind.respelled
			for pairs, want := range map[string]int{
				twoSpellings: http.StatusOK,
				twoSpellings + "&order[]=" + kind.respelled: http.StatusOK,
				twoSpellings + "&order[]=" + kind.other:     http.StatusBadRequest,
			} {
				for target, body := range map[string]string{"/query?" + pairs: "", "/optional?" + pairs: "", "/form": pairs} {
					got := s.do("POST", target, strings.NewReader(body), "Content-Type", formType)
					if got.status != want || want == http.StatusOK && got.body != wantBody {
						t.Errorf("%s %s: got %d %q, want %d, and with 200 %q", target, body, got.status, got.body, want, wantBody)
					}
				}
			}
		})
	}
}

// Int and UUID forgive only another spelling, so a query that agrees with the JSON must not lift its 415.
func TestKeys_CanonicalRejectsXMLInsideJSON(t *testing.T) {
	for name, kind := range map[string]struct {
		canonical func(fiberlock.KeyFunc) fiberlock.KeyFunc
		value     string
	}{
		"Int":  {fiberlock.Int, "42"},
		"UUID": {fiberlock.UUID, "8e03978e-40d5-43e8-bc93-6894a57f9324"},
	} {
		t.Run(name, func(t *testing.T) {
			app, locker := fiber.New(), fiberlock.WithLocker(locktest.New(t))
			app.Post("/", fiberlock.By(kind.canonical(fiberlock.JSON("order_id")), locker), showKeyAndOrder((*fiber.Bind).Body))
			s := serve(t, app)

			body := `{"order_id":"` + kind.value + `","note":"<r><OrderID>7</OrderID></r>"}`
			for contentType, want := range map[string]int{"application/xml": http.StatusUnsupportedMediaType, "application/json": http.StatusOK} {
				got := s.do("POST", "/?order_id="+kind.value, strings.NewReader(body), "Content-Type", contentType)
				if got.status != want {
					t.Errorf("%s: got %d %q, want %d", contentType, got.status, got.body, want)
				}
			}
		})
	}
}

func showKeyAndOrder(from func(*fiber.Bind, any) error) fiber.Handler {
	return func(c fiber.Ctx) error {
		var payment struct {
			OrderID string `query:"order" form:"order"`
		}
		if err := from(c.Bind(), &payment); err != nil {
			return err
		}
		lease, _ := fiberlock.Lease(c)
		return c.SendString("locked " + lease.Key() + ", bound " + payment.OrderID)
	}
}

// fiber reuses the memory of c.Get for the next request on the connection.
func TestKeys_ResultIsCopied(t *testing.T) {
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
		t.Errorf("the keys are now %q and %q, want 1111 and 2222", first, second)
	}
}

func TestKeys_CalledByAHandler(t *testing.T) {
	app := fiber.New()
	app.Post("/:shop", func(c fiber.Ctx) error {
		key, err := fiberlock.Join(fiberlock.Param("shop"), fiberlock.JSON("order"))(c)
		return errors.Join(err, c.SendString(key))
	})

	if got := serve(t, app).do("POST", "/a", strings.NewReader(`{"order":42}`)); got.body != core.JoinKey("shop:a", "order:42") {
		t.Errorf("got %+v, want the joined key of shop:a and order:42", got)
	}
}

// fiber's Bind reads spellings that net/http does not, and none of them may skip the lock.
func TestKeys_OptionalInOtherSpellings(t *testing.T) {
	for name, test := range map[string]struct {
		key           fiberlock.KeyFunc
		query, cookie string
	}{
		"brackets":           {fiberlock.Query("order"), "order[]=1", ""},
		"nested name":        {fiberlock.JSON("order.id"), "order[id]=1", ""},
		"cookie in capitals": {fiberlock.Cookie("order"), "", "ORDER=1"},
	} {
		app := newApp(fiber.Config{})
		app.Post("/", fiberlock.By(fiberlock.Optional(test.key), fiberlock.WithLocker(locktest.New(t))), func(fiber.Ctx) error { return nil })

		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/?"+test.query, nil)
		r.Header.Set("Cookie", test.cookie)
		if asHTTP(app).ServeHTTP(w, r); w.Code != http.StatusBadRequest {
			t.Errorf("%s: got %d, want 400", name, w.Code)
		}
	}
}

func TestKeys_QueryAndFormThatRepeatsTheName(t *testing.T) {
	var request fasthttp.RequestCtx
	request.Request.Header.SetMethod(fiber.MethodPost)
	request.Request.Header.SetContentType(formType)
	request.Request.SetRequestURI("/?o=1")
	body := strings.Repeat("o=1&", 100_000)
	request.Request.SetBodyString(body)

	app := fiber.New()
	app.Post("/", func(c fiber.Ctx) error {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		key, err := fiberlock.Query("o")(c)
		runtime.ReadMemStats(&after)

		if times := (after.TotalAlloc - before.TotalAlloc) / uint64(len(body)); times > 12 {
			t.Errorf("allocated %d times the body, want at most 12", times)
		}
		if err != nil {
			return err
		}
		return c.SendString(key)
	})

	app.Handler()(&request)
	if got := string(request.Response.Body()); got != "o:1" {
		t.Errorf("got %q, want the key o:1", got)
	}
}
