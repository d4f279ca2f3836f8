package httplock_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func withKeyRecorder(key *string) httplock.Option {
	return httplock.WithLocker(adaptertest.RecordingLocker(key))
}

func withRefusingLocker(err error) httplock.Option {
	return httplock.WithLocker(adaptertest.RefusingLocker(err))
}

var ok = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

// Outside the router there are no parameters. A request must not pass unlocked because of that.
func TestByParam_OutsideRouter(t *testing.T) {
	key := ""
	mux := http.NewServeMux()
	mux.Handle("POST /o/{id}", ok)
	for _, middleware := range []func(http.Handler) http.Handler{
		httplock.ByParam("id", withKeyRecorder(&key)),
		httplock.By(httplock.Query("q"), httplock.WithPerRoute(), withKeyRecorder(&key)),
	} {
		if w := adaptertest.Post(middleware(mux), "/o/1?q=7", ""); w.Code != http.StatusInternalServerError || key != "" {
			t.Errorf("%d, key %q", w.Code, key)
		}
	}
	// There the client's path stands for the operation, and so in the key.
	remembering := httplock.By(httplock.Query("q"), httplock.WithCooldown(time.Minute), withKeyRecorder(&key))(mux)
	if w := adaptertest.Post(remembering, "/"+strings.Repeat("x", 900_000)+"?q=7", ""); w.Code != http.StatusBadRequest || key != "" {
		t.Errorf("a path of 900 KB: %d, a key of %d bytes", w.Code, len(key))
	}
	var pattern string
	outer := func(w http.ResponseWriter, r *http.Request) {
		httplock.By(httplock.Query("q"), httplock.WithLocker(locktest.New(t)))(mux).ServeHTTP(w, r)
		pattern = r.Pattern
	}
	if w := adaptertest.Post(http.HandlerFunc(outer), "/o/1?q=7", ""); w.Code != http.StatusOK || pattern != "POST /o/{id}" {
		t.Errorf("%d, the outer request has the pattern %q", w.Code, pattern)
	}
}

func TestParam_ServeMuxPatterns(t *testing.T) {
	for _, q := range []struct {
		pattern, name, target, want string
		status                      int
	}{
		{"/files/{path...}", "path", "/files/a/b%2Fc", "path:a/b/c", 200},
		{"/files/{path...}", "path", "/files/", "", 400},
		{"/files/{path...}", "pat", "/files/a", "", 500},
		{"/a/{$}", "$", "/a/", "", 400},
		{"POST example.com/o/{id}", "id", "http://example.com/o/%2B", "id:+", 200},
	} {
		key := ""
		mux := http.NewServeMux()
		mux.Handle(q.pattern, httplock.ByParam(q.name, withKeyRecorder(&key))(ok))
		if w := adaptertest.Post(mux, q.target, ""); w.Code != q.status || key != q.want {
			t.Errorf("%s at %s: %d, key %q; want %d, %q", q.target, q.pattern, w.Code, key, q.status, q.want)
		}
	}
}

// A client chooses the method, and must not choose between keys of one handler.
func TestWithPerRoute_Key(t *testing.T) {
	for _, q := range []struct {
		pattern, want string
		methods       []string
	}{
		{"POST /o/{id}/pay", `POST /o/\(id\)/pay id:1`, []string{"POST"}},
		{"GET /o/{id}/pay", `GET /o/\(id\)/pay id:1`, []string{"GET", "HEAD"}},
		{"/o/{id}/pay", `/o/\(id\)/pay id:1`, []string{"GET", "PUT", "X1", "X2"}},
	} {
		for _, method := range q.methods {
			key := ""
			mux := http.NewServeMux()
			mux.Handle(q.pattern, httplock.ByParam("id", httplock.WithPerRoute(), withKeyRecorder(&key))(ok))
			mux.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, "/o/1/pay", nil))
			if key != q.want {
				t.Errorf("%s at %q: %q, want %q", method, q.pattern, key, q.want)
			}
		}
	}
}

func TestRefusal_ClientGone(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/o/{id}", httplock.ByParam("id", withRefusingLocker(context.Canceled))(ok))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/o/1", nil).WithContext(ctx))
	if w.Code != httplock.StatusClientGone || w.Body.Len() != 0 {
		t.Errorf("%d %q", w.Code, w.Body)
	}
}

// http.ResponseController must still reach the real writer.
func TestWriter_ResponseController(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		controller := http.NewResponseController(w)
		if err := controller.SetWriteDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Errorf("SetWriteDeadline: %v", err)
		}
		if err := controller.EnableFullDuplex(); err != nil {
			t.Errorf("EnableFullDuplex: %v", err)
		}
		if _, hijacks := w.(http.Hijacker); !hijacks {
			t.Error("HTTP/1.1 can be hijacked")
		}
	})
	mux := http.NewServeMux()
	mux.Handle("/o/{id}", httplock.ByParam("id", httplock.WithLocker(locktest.New(t)), httplock.WithCooldown(time.Minute))(handler))
	server := httptest.NewServer(mux)
	defer server.Close()
	for _, status := range []int{http.StatusOK, http.StatusConflict} {
		res, err := server.Client().Post(server.URL+"/o/1", "", strings.NewReader(""))
		if err != nil {
			t.Fatal(err)
		}
		_ = res.Body.Close()
		if res.StatusCode != status {
			t.Errorf("%d, want %d", res.StatusCode, status)
		}
	}
}

func TestAbortHandlerPanicsThrough(t *testing.T) {
	locks := locktest.New(t)
	mux := http.NewServeMux()
	mux.Handle("/o/{id}", httplock.ByParam("id", httplock.WithLocker(locks))(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	})))
	func() {
		defer func() {
			if p := recover(); p != http.ErrAbortHandler {
				t.Errorf("panic %v", p)
			}
		}()
		adaptertest.Post(mux, "/o/1", "")
	}()
	lease, err := locks.Acquire(context.Background(), "id:1")
	if err != nil {
		t.Fatal(err)
	}
	_ = lease.Release(context.Background())
}

func TestRefusalOf_FingerprintMismatch(t *testing.T) {
	locks := locktest.New(t)
	lease, err := locks.Acquire(t.Context(), "key:1", core.WithFingerprint("5"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lease.Release(t.Context()) }()

	for fingerprint, want := range map[string]int{"5": http.StatusConflict, "5000": http.StatusUnprocessableEntity} {
		_, err := locks.Acquire(t.Context(), "key:1", core.WithFingerprint(fingerprint))
		if got := httplock.RefusalOf(t.Context(), err); got.Status != want {
			t.Errorf("fingerprint %s: %+v, want %d", fingerprint, got, want)
		}
	}
}

func TestRefusalOf_KeyFunctionError(t *testing.T) {
	anonymous := errors.New("nobody is logged in")
	user := httplock.Named("user", func(*http.Request) (string, error) { return "", anonymous })

	_, err := user(httptest.NewRequest(http.MethodPost, "/", nil))
	for _, got := range []*httplock.Refusal{httplock.RefusalOf(t.Context(), err), httplock.RefusalOfKey(t.Context(), anonymous)} {
		if got.Status != http.StatusBadRequest || !errors.Is(got, anonymous) || strings.Contains(got.Detail, "logged in") {
			t.Errorf("%+v, want 400", got)
		}
	}
}

// A handler that calls a key function itself gives the same response as the middleware.
func TestRefusalOf_AgreesWithTheMiddleware(t *testing.T) {
	fails := func(err error) httplock.KeyFunc { return func(*http.Request) (string, error) { return "", err } }
	cookie := func(r *http.Request) (string, error) { _, err := r.Cookie("cart"); return "", err }
	file := func(r *http.Request) (string, error) { _, _, err := r.FormFile("invoice"); return "", err }
	unknown := fails(errors.New("nobody is logged in"))

	for name, c := range map[string]struct {
		key               httplock.KeyFunc
		contentType, body string
		want              int
	}{
		"Param":             {key: httplock.Param("id"), want: 400},
		"URLParam":          {key: httplock.URLParam("id", (*http.Request).PathValue), want: 400},
		"Header":            {key: httplock.Header("K"), want: 400},
		"Cookie":            {key: httplock.Cookie("cart"), want: 400},
		"Query":             {key: httplock.Query("order"), want: 400},
		"Form":              {key: httplock.Form("order"), contentType: "text/plain", body: "x", want: 415},
		"JSON":              {key: httplock.JSON("order"), body: "{", want: 400},
		"JSONHash":          {key: httplock.JSONHash(), body: "{", want: 400},
		"BodyHash":          {key: httplock.BodyHash(), body: strings.Repeat("x", 1<<20+1), want: 413},
		"Int":               {key: httplock.Int(httplock.Query("q")), want: 400},
		"UUID":              {key: httplock.UUID(httplock.Query("q")), want: 400},
		"Int of a custom":   {key: httplock.Int(func(*http.Request) (string, error) { return "x", nil }), want: 400},
		"UUID of a custom":  {key: httplock.UUID(unknown), want: 400},
		"Named":             {key: httplock.Named("user", unknown), want: 400},
		"Join":              {key: httplock.Join(httplock.Query("q"), unknown), want: 400},
		"ErrInvalidKey":     {key: fails(fmt.Errorf("no user: %w", core.ErrInvalidKey)), want: 400},
		"no cookie":         {key: cookie, want: 400},
		"no multipart form": {key: file, want: 400},
		"no boundary":       {key: file, contentType: "multipart/form-data", want: 400},
		"no file":           {key: file, contentType: "multipart/form-data; boundary=b", body: "--b--\r\n", want: 400},
		"MaxBytesReader":    {key: fails(&http.MaxBytesError{Limit: 10}), want: 400},
	} {
		request := func() *http.Request {
			r := httptest.NewRequest(http.MethodPost, "/?q=x", strings.NewReader(c.body))
			r.Pattern = "POST /{id...}"
			r.Header.Set("Content-Type", c.contentType)
			return r
		}

		direct, middleware := httptest.NewRecorder(), httptest.NewRecorder()
		_, err := c.key(request())
		httplock.RefusalOf(t.Context(), err).Write(direct)
		httplock.By(c.key)(ok).ServeHTTP(middleware, request())

		if direct.Code != c.want || middleware.Code != c.want {
			t.Errorf("%s: RefusalOf gives %s and the middleware %s, want %d", name, direct.Body, middleware.Body, c.want)
		}
	}
}

func TestReplay_BrokenFormParsedByOuterMiddleware(t *testing.T) {
	const part = "--b\r\nContent-Disposition: form-data; name=\"order\"\r\n\r\n42"
	for _, key := range []httplock.KeyFunc{httplock.Query("key"), httplock.Form("order"), httplock.BodyHash()} {
		r := httptest.NewRequest(http.MethodPost, "/?key=1", strings.NewReader(part))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		r.FormValue("csrf")

		w := httptest.NewRecorder()
		httplock.By(key, httplock.WithLocker(locktest.New(t)), httplock.WithReplay(time.Hour))(ok).ServeHTTP(w, r)
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "multipart form is incomplete") {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
}

func TestRefusalOf(t *testing.T) {
	for err, want := range map[error]int{
		core.ErrUnavailable: 503, core.ErrNotAcquired: 409, core.ErrInvalidKey: 400, errors.New("?"): 500,
	} {
		r := httplock.RefusalOf(context.Background(), err)
		if r.Status != want || !errors.Is(r, err) || r.Type == "" || r.Title == "" || (r.RetryAfter > 0) != (want == 409 || want == 503) {
			t.Errorf("%v: %+v", err, r)
		}
	}
}

func TestByParam_PanicsWithReplay(t *testing.T) {
	defer func() {
		if text := fmt.Sprint(recover()); !strings.Contains(text, `httplock.By(httplock.Join(user, httplock.Header("Idempotency-Key")), httplock.WithReplay(`) {
			t.Errorf("no recipe: %s", text)
		}
	}()
	httplock.ByParam("order", httplock.WithReplay(time.Hour))
}

// With WithMaxReplay(0) no response is stored, but a retry still does not run.
func TestWithMaxReplay_Zero(t *testing.T) {
	locks, runs := locktest.New(t), 0
	mux := http.NewServeMux()
	mux.Handle("POST /o/{key}", httplock.By(httplock.Param("key"), httplock.WithLocker(locks), httplock.WithReplay(time.Hour), httplock.WithMaxReplay(0))(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { runs++; w.Header().Set("Location", "/secret") })))
	for _, status := range []int{http.StatusOK, http.StatusConflict} {
		if w := adaptertest.Post(mux, "/o/1", ""); w.Code != status || runs != 1 {
			t.Errorf("%d after %d runs, want %d", w.Code, runs, status)
		}
	}
	if info, err := locks.Inspect(context.Background(), "key:1"); err != nil || !info.Completed || info.Answer != 0 {
		t.Errorf("%+v, %v", info, err)
	}
}

// wrapped is a typical middleware's writer. http.ResponseController finds its optional interfaces,
// but a type assertion does not.
type wrapped struct{ http.ResponseWriter }

func (w wrapped) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// disconnectedWriter is a connection whose client has left, so that Flush fails.
type disconnectedWriter struct{ http.ResponseWriter }

func (disconnectedWriter) FlushError() error { return errors.New("broken pipe") }

// The whole response is stored after a disconnect, also behind a wrapped writer.
func TestDisconnect_WrappedWriter(t *testing.T) {
	handler := httplock.By(httplock.Query("k"), httplock.WithLocker(locktest.New(t)), httplock.WithReplay(time.Minute))(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			for _, row := range []string{"one, ", "two, ", "three"} {
				_, _ = io.WriteString(w, row)
				if err := http.NewResponseController(w).Flush(); err != nil {
					return
				}
			}
		}))
	handler.ServeHTTP(wrapped{disconnectedWriter{httptest.NewRecorder()}}, httptest.NewRequest(http.MethodPost, "/?k=1", nil))
	if again := adaptertest.Post(handler, "/?k=1", ""); again.Body.String() != "one, two, three" {
		t.Errorf("a repetition gets %q", again.Body)
	}
}

// In http.ServeMux a trailing slash matches a subtree.
func TestCooldown_AroundServeMux(t *testing.T) {
	orders, mux := http.NewServeMux(), http.NewServeMux()
	orders.Handle("POST /orders/pay", ok)
	orders.Handle("POST /orders/cancel", ok)
	lock := httplock.By(httplock.Query("order"), httplock.WithLocker(locktest.New(t)), httplock.WithCooldown(time.Minute))
	mux.Handle("/orders/", lock(orders))
	for _, c := range []struct {
		operation string
		status    int
	}{{"pay", 200}, {"cancel", 200}, {"pay", 409}} {
		if w := adaptertest.Post(mux, "/orders/"+c.operation+"?order=42", ""); w.Code != c.status {
			t.Errorf("%s: %d, want %d", c.operation, w.Code, c.status)
		}
	}
}

// A payment blocks neither a cancellation nor a refund, even if only the method or a stripped
// prefix differs.
func TestCooldown_PerOperation(t *testing.T) {
	pay := httplock.ByParam("order", httplock.WithCooldown(time.Minute), httplock.WithLocker(locktest.New(t)))(ok)
	orders := http.NewServeMux()
	orders.Handle("/{order}", pay)
	shop := http.NewServeMux()
	for _, prefix := range []string{"/payments", "/refunds"} {
		shop.Handle(prefix+"/", http.StripPrefix(prefix, orders))
	}
	for _, c := range []struct {
		method, path string
		status       int
	}{{"PUT", "/payments/42", 200}, {"DELETE", "/payments/42", 200}, {"PUT", "/refunds/42", 200}, {"PUT", "/payments/42", 409}} {
		w := httptest.NewRecorder()
		if shop.ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil)); w.Code != c.status {
			t.Errorf("%s %s: %d, want %d", c.method, c.path, w.Code, c.status)
		}
	}
}

// A middleware between two locks that read the body can read it too.
func TestBody_RestoredBetweenLocks(t *testing.T) {
	const body = `{"order":42}`
	lock := httplock.By(httplock.JSON("order"), httplock.WithLocker(locktest.New(t)))
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if got, err := io.ReadAll(r.Body); string(got) != body || err != nil {
			t.Errorf("%q, %v", got, err)
		}
	})
	reading := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		lock(handler).ServeHTTP(w, r)
	})
	w := httptest.NewRecorder()
	if lock(reading).ServeHTTP(w, httptest.NewRequest("POST", "/", strings.NewReader(body))); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// bufferingWriter is a middleware's writer that sends everything at the end, as one that makes an ETag does.
type bufferingWriter struct {
	http.ResponseWriter
	body strings.Builder
}

func (b *bufferingWriter) Write(text []byte) (int, error) { return b.body.Write(text) }
func (b *bufferingWriter) Unwrap() http.ResponseWriter    { return b.ResponseWriter }

func TestFlush_BufferingWriter(t *testing.T) {
	w := httptest.NewRecorder()
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if _, flushes := w.(http.Flusher); flushes {
			t.Error("it looks as if it could flush")
		}
	})
	r := httptest.NewRequest("POST", "/?order=42", nil)
	httplock.By(httplock.Query("order"), httplock.WithLocker(locktest.New(t)))(handler).ServeHTTP(&bufferingWriter{ResponseWriter: w}, r)
}

// A proxy may respond while it is still reading from a silent client. The server waits for that
// read, but not forever.
func TestResponse_WhileBodyIsRead(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(httplock.By(httplock.Header("Order"), httplock.WithLocker(locktest.New(t)))(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			reads := make(chan struct{})
			go func() {
				close(reads)
				_, _ = io.Copy(io.Discard, r.Body)
			}()
			<-reads
			w.WriteHeader(http.StatusUnauthorized)
		})))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	_, _ = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: shop\r\nOrder: 42\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n")
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("no response: %v", err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusUnauthorized {
		t.Error(res.Status)
	}
}

// With full duplex a handler can respond while the client is sending. A connection also serves the
// next request after a chunked body was left unread.
func TestResponse_FullDuplex(t *testing.T) {
	t.Parallel()
	connections := 0
	server := httptest.NewUnstartedServer(httplock.By(httplock.Header("Order"), httplock.WithLocker(locktest.New(t)))(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rc, letter := http.NewResponseController(w), make([]byte, 1)
			if r.URL.Path == "/echo" {
				_ = rc.EnableFullDuplex()
				for {
					if _, err := r.Body.Read(letter); err != nil {
						return
					}
					_, _ = w.Write(letter)
					_ = rc.Flush()
				}
			}
			_, _ = r.Body.Read(letter)
			_, _ = w.Write(letter)
		})))
	server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			connections++
		}
	}
	server.Start()
	defer server.Close()
	post := func(path string, body io.Reader) *http.Response {
		r, _ := http.NewRequest(http.MethodPost, server.URL+path, body)
		r.Header.Set("Order", "42")
		res, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	for range 5 {
		res := post("/", io.MultiReader(strings.NewReader("1"), strings.NewReader("2"))) // of unknown length
		_, _ = io.Copy(io.Discard, res.Body)
		_ = res.Body.Close()
	}
	if connections != 1 {
		t.Errorf("5 requests took %d connections", connections)
	}
	body, send := io.Pipe()
	go func() { _, _ = io.WriteString(send, "a") }()
	res, letter := post("/echo", body), make([]byte, 1)
	for _, next := range []string{"b", "c", ""} {
		if _, err := res.Body.Read(letter); err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(send, next)
	}
	_ = send.Close()
	if letter[0] != 'c' {
		t.Errorf("the last letter was %q", letter)
	}
	_ = res.Body.Close()
}

// A read after the handler has returned fails at once, because the server would wait for it before
// responding.
func TestNoBodyAfterTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body, send := io.Pipe()
		defer func() { _ = send.Close() }()
		r := httptest.NewRequest("POST", "/?order=42", body)
		r = r.WithContext(context.WithValue(r.Context(), http.ServerContextKey, &http.Server{}))
		handler := http.HandlerFunc(func(_ http.ResponseWriter, inner *http.Request) { r = inner })
		httplock.By(httplock.Query("order"), httplock.WithLocker(locktest.New(t)))(handler).ServeHTTP(httptest.NewRecorder(), r)
		if _, err := r.Body.Read(make([]byte, 1)); !errors.Is(err, http.ErrBodyReadAfterClose) {
			t.Error(err)
		}
	})
}
