package adaptertest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"mime/multipart"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

var httpCases = []struct {
	name string
	run  func(t *testing.T, h HTTP, proto string)
}{
	{"keys", keys},
	{"unusable keys", unusableKeys},
	{"undeclared parameter", undeclaredParam},
	{"no route matched", unmatchedRoute},
	{"levels", middlewareLevels},
	{"escaped paths", escapedPaths},
	{"trailing slash", trailingSlash},
	{"handler changes the request", changedRequest},
	{"form fields stay", formIsRestored},
	{"bodies are restored", bodyIsRestored},
	{"body over the cap", bodyOverLimit},
	{"problems", problemResponses},
	{"forged headers", forgedOwnerHeaders},
	{"a client that disconnects after it has sent a body", disconnectAfterBodyLeavesQueue},
	{"names", namedKeys},
	{"skipper", skipper},
	{"error handler", errorHandler},
	{"replay: what is stored", whatIsStored},
	{"replay: what is the same request", sameRequest},
	{"replay: HEAD, and no body", withoutBody},
	{"replay: a truncated response", truncatedResponse},
	{"replay: compressed outside", compressedOutside},
	{"replay: compressed inside", compressedInside},
	{"replay: typed at the flush", typeSniffedAtFlush},
	{"replay: a lost lock is no success", lostIsNoSuccess},
	{"replay: what success is", replaySuccess},
	{"replay: the refusal of an inner lock is no success", innerRefusal},
	{"a handler that stops with its client has failed", silentAfterDisconnect},
	{"replay: a key that was completed with the core API", foreignResult},
	{"a detached handler does not notice a disconnect", detachedHandler},
	{"a handler that writes nothing when its lock is lost", silentAfterLoss},
	{"what success is", customSuccess},
	{"a cooldown around a router", cooldownAroundARouter},
	{"the response ends after the release", responseEndsAfterRelease},
	{"replay: an encoded body and another client", encodedForAnotherClient},
	{"replay: values added to outer headers", addedHeaderValues},
	{"replay: a mismatch is never stored", mismatchIsNeverStored},
	{"replay: the handler sees its submission", handlerSeesSubmission},
	{"replay: an error after the response", errorAfterResponse},
	{"a flush is obeyed", flushIsObeyed},
	{"the body budget is for requests that wait", budgetIsForWaiters},
	{"waiters do not stall their connection", waitersShareAConnection},
	{"server-sent events", serverSentEvents},
	{"websocket", upgrade},
}

// keyRecorder is a Locker that records the keys it is asked for.
type keyRecorder struct {
	core.Locker
	mu   sync.Mutex
	keys []string
}

func (r *keyRecorder) Acquire(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
	r.mu.Lock()
	r.keys = append(r.keys, key)
	r.mu.Unlock()
	return r.Locker.Acquire(ctx, key, opts...)
}

// take returns the keys since the last call.
func (r *keyRecorder) take() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	keys := r.keys
	r.keys = nil
	return keys
}

func newKeyRecorder(t *testing.T) *keyRecorder { return &keyRecorder{Locker: locktest.New(t)} }

// start starts a service with routes. By default a route is a POST that succeeds.
func (h HTTP) start(t *testing.T, proto string, routes ...Route) *service {
	t.Helper()
	for i := range routes {
		if routes[i].Handler == nil {
			routes[i].Handler = func(w http.ResponseWriter, _ *http.Request) error { return respond(w, nil) }
		}
		if routes[i].Method == "" {
			routes[i].Method = http.MethodPost
		}
	}
	return start(t, proto, h.Mount(t, routes...))
}

var (
	jsonType = http.Header{"Content-Type": {"application/json"}}
	formType = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
)

func undeclaredParam(t *testing.T, h HTTP, proto string) {
	locker := newKeyRecorder(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("orderID"), Options: HTTPOptions{Options: Options{Locker: locker}}})
	logged := logtest.Capture(t)
	got := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil)
	if got.status != http.StatusInternalServerError || len(locker.take()) != 0 {
		t.Errorf("%+v, want 500", got)
	}
	if strings.Contains(got.body, "orderID") {
		t.Errorf("the body tells the client of the program's mistake: %s", got.body)
	}
	if text := logged.String(); !strings.Contains(text, "orderID") {
		t.Errorf("logged %q, want the parameter", text)
	}
}

func unmatchedRoute(t *testing.T, h HTTP, proto string) {
	for _, level := range h.Levels {
		t.Run(string(level), func(t *testing.T) {
			locker := newKeyRecorder(t)
			service := h.start(t, proto, Route{Level: level, Path: "/g/o/:id", Key: byParam("id"),
				Options: HTTPOptions{Options: Options{Locker: locker}}})
			for _, q := range []struct {
				method, target string
				status         []int
			}{
				{http.MethodPost, "/nowhere", []int{404}},
				{http.MethodPost, "/g/nowhere", []int{404}},
				{http.MethodGet, "/g/o/42", []int{404, 405}},
				{http.MethodOptions, "/g/o/42", []int{204, 404, 405}},
			} {
				got := service.do(t.Context(), q.method, q.target, nil, nil)
				ok := false
				for _, s := range q.status {
					ok = ok || got.status == s
				}
				if keys := locker.take(); !ok || len(keys) != 0 {
					t.Errorf("%s %s: %d, keys %q; want one of %v and none", q.method, q.target, got.status, keys, q.status)
				}
			}
		})
	}
}

func middlewareLevels(t *testing.T, h HTTP, proto string) {
	for _, level := range h.Levels {
		for _, perRoute := range []bool{false, true} {
			locker, pattern := newKeyRecorder(t), ""
			service := h.start(t, proto, Route{Level: level, Path: "/g/o/:id", Key: byParam("id"),
				Options: HTTPOptions{Options: Options{Locker: locker, PerRoute: perRoute}},
				Handler: func(w http.ResponseWriter, r *http.Request) error { pattern = r.Pattern; return respond(w, nil) }})
			got := service.do(t.Context(), http.MethodPost, "/g/o/42", nil, nil)
			keys := locker.take()
			if got.status != http.StatusCreated || len(keys) != 1 {
				t.Errorf("%s: %d, keys %q", level, got.status, keys)
				continue
			}
			route := strings.NewReplacer(`\(`, ":", `\)`, "").Replace(keys[0]) // net/http writes {id}
			want := "POST /g/o/:id id:42"
			if strings.HasPrefix(pattern, "/g/o/{") { // a route of chi's does not say its method
				want = strings.TrimPrefix(want, "POST ")
			}
			if perRoute && route != want || !perRoute && keys[0] != "id:42" {
				t.Errorf("%s: key %q, per route %v", level, keys[0], perRoute)
			}
			if strings.ContainsAny(keys[0], "{}") {
				t.Errorf("%s: key %q chooses a slot", level, keys[0])
			}
		}
	}
}

func escapedPaths(t *testing.T, h HTTP, proto string) {
	locker := newKeyRecorder(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locker}}})
	for target, want := range map[string]string{
		"/o/ab":           "id:ab",
		"/o/a%62":         "id:ab",
		"/o/%61%62":       "id:ab",
		"/o/a%2562":       "id:a%62",
		"/o/a%2562%62":    "id:a%62b",
		"/o/a+b":          "id:a+b",
		"/o/a+b%62":       "id:a+bb",
		"/o/a%2Bb":        "id:a+b",
		"/o/a%20b":        "id:a b",
		"/o/a%20b+%62":    "id:a b+b",
		"/o/%C3%A9":       "id:é",
		"/o/a:b@c":        `id:a\:b@c`,
		"/o/a%3Ab%40c":    `id:a\:b@c`,
		"/o/%25":          "id:%",
		"/o/%E0%A4%A":     "", // no escape at all: net/http refuses it
		"/o/x%3Fy%23%2B+": "id:x?y#++",
	} {
		got := service.do(t.Context(), http.MethodPost, target, nil, nil)
		keys := locker.take()
		if want == "" {
			if len(keys) != 0 {
				t.Errorf("%s: keys %q", target, keys)
			}
			continue
		}
		if h.ReadsPlusAsSpace && strings.Contains(target, "+") && got.status == http.StatusBadRequest {
			continue
		}
		if got.status != http.StatusCreated || len(keys) != 1 || keys[0] != want {
			t.Errorf("%s: %d, keys %q, want %q", target, got.status, keys, want)
		}
	}
}

func trailingSlash(t *testing.T, h HTTP, proto string) {
	locker := newKeyRecorder(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locker}}})
	got := service.do(t.Context(), http.MethodPost, "/o/42/", nil, nil)
	for _, key := range locker.take() { // where the framework takes it for the route at all
		if key != "id:42" && key != "id:42/" {
			t.Errorf("key %q", key)
		}
	}
	if got.status == http.StatusInternalServerError {
		t.Errorf("%+v", got)
	}
}

func changedRequest(t *testing.T, h HTTP, proto string) {
	locks := locktest.New(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: from("json", "id"),
		Options: HTTPOptions{Options: Options{Locker: locks}},
		Handler: func(w http.ResponseWriter, r *http.Request) error {
			r.Body = io.NopCloser(strings.NewReader(`{"id":2}`))
			r.URL.Path, r.Method = "/o/2", http.MethodGet
			r.SetPathValue("id", "2")
			return respond(w, nil)
		}})
	if got := service.do(t.Context(), http.MethodPost, "/o/1", jsonType, strings.NewReader(`{"id":1}`)); got.status != http.StatusCreated {
		t.Errorf("%+v", got)
	}
	wantFree(t, locks, "id:1")
}

func formIsRestored(t *testing.T, h HTTP, proto string) {
	var multi bytes.Buffer
	form := multipart.NewWriter(&multi)
	for _, field := range [][2]string{{"a", "1"}, {"id", "7"}, {"b", "2"}} {
		_ = form.WriteField(field[0], field[1])
	}
	file, _ := form.CreateFormFile("file", "id.txt")
	_, _ = io.WriteString(file, "8")
	_ = form.Close()
	for kind, body := range map[string]string{
		"application/x-www-form-urlencoded": "a=1&id=7&b=2",
		form.FormDataContentType():          multi.String(),
	} {
		locker := newKeyRecorder(t)
		service := h.start(t, proto, Route{Path: "/o/:id", Key: from("form", "id"),
			Options: HTTPOptions{Options: Options{Locker: locker}},
			Handler: func(w http.ResponseWriter, r *http.Request) error {
				_, _ = io.WriteString(w, r.PostFormValue("a")+r.PostFormValue("id")+r.PostFormValue("b"))
				return nil
			}})
		got := service.do(t.Context(), http.MethodPost, "/o/1?x=9", http.Header{"Content-Type": {kind}}, strings.NewReader(body))
		if keys := locker.take(); got.body != "172" || len(keys) != 1 || keys[0] != "id:7" {
			t.Errorf("%s: %+v, keys %q", kind, got, keys)
		}
	}
}

func bodyIsRestored(t *testing.T, h HTTP, proto string) {
	body := `{"id":"7","filler":"` + strings.Repeat("x", 200_000) + `"}`
	for _, key := range []Key{from("json", "id"), {From: "body"}, byParam("id")} {
		service := h.start(t, proto, Route{Path: "/o/:id", Key: key,
			Options: HTTPOptions{Options: Options{Locker: locktest.New(t)}, MaxBody: 300_000},
			Handler: func(w http.ResponseWriter, r *http.Request) error {
				content, err := io.ReadAll(r.Body)
				if err != nil || string(content) != body {
					t.Errorf("%v: the handler reads %d bytes, %v; want %d", key, len(content), err, len(body))
				}
				if err := r.Body.Close(); err != nil {
					t.Errorf("Close: %v", err)
				}
				return respond(w, nil)
			}})
		for name, reader := range map[string]io.Reader{
			"known length": strings.NewReader(body),
			"chunked":      io.MultiReader(strings.NewReader(body)),
		} {
			if got := service.do(t.Context(), http.MethodPost, "/o/7", jsonType, reader); got.status != http.StatusCreated {
				t.Errorf("%v, %s: %+v", key, name, got)
			}
		}
	}
}

func bodyOverLimit(t *testing.T, h HTTP, proto string) {
	fitting := `{"id":"7"}`
	for _, key := range []Key{from("json", "id"), {From: "body"}, from("form", "id")} {
		header := jsonType
		if key.From == "form" {
			header = formType
		}
		ran := false
		service := h.start(t, proto, Route{Path: "/o/:id", Key: key,
			Options: HTTPOptions{Options: Options{Locker: locktest.New(t)}, MaxBody: int64(len(fitting))},
			Handler: func(w http.ResponseWriter, _ *http.Request) error { ran = true; return respond(w, nil) }})
		for name, reader := range map[string]io.Reader{
			"known length": strings.NewReader(fitting + " "),
			"chunked":      io.MultiReader(strings.NewReader(fitting + " ")),
		} {
			if got := service.do(t.Context(), http.MethodPost, "/o/7", header, reader); got.status != http.StatusRequestEntityTooLarge || ran {
				t.Errorf("%v, %s: %+v, ran %v; want 413", key, name, got, ran)
			}
		}
		if key.From == "json" {
			if got := service.do(t.Context(), http.MethodPost, "/o/7", header, strings.NewReader(fitting)); got.status != http.StatusCreated {
				t.Errorf("a body of just the cap: %+v", got)
			}
		}
	}
	// The default cap, and a key that needs no body.
	large := strings.Repeat("x", 1<<20+1)
	for key, want := range map[string]int{"body": http.StatusRequestEntityTooLarge, "param": http.StatusCreated} {
		service := h.start(t, proto, Route{Path: "/o/:id", Key: from(key, "id"), Options: HTTPOptions{Options: Options{Locker: locktest.New(t)}},
			Handler: func(w http.ResponseWriter, r *http.Request) error {
				_, _ = io.Copy(io.Discard, r.Body)
				return respond(w, nil)
			}})
		if got := service.do(t.Context(), http.MethodPost, "/o/7", nil, strings.NewReader(large)); got.status != want {
			t.Errorf("1 MiB and a byte by %s: %d, want %d", key, got.status, want)
		}
	}
}

func problemResponses(t *testing.T, h HTTP, proto string) {
	secret := errors.New("dial tcp 10.0.0.7:6379: secret")
	for _, c := range []struct {
		name   string
		locker core.Locker
		key    Key
		status int
		kind   string
		text   string // in the body
		retry  string
	}{
		{"busy", RefusingLocker(&core.NotAcquiredError{Key: "id:42", RetryAfter: 1500 * time.Millisecond}), byParam("id"), 409, "Busy", "this resource", "1"},
		{"completed", RefusingLocker(&core.NotAcquiredError{Key: "id:42", RetryAfter: 1500 * time.Millisecond, Completed: true}), byParam("id"), 409, "Completed", "a request for this resource", "2"},
		{"bad key", nil, from("header", "K"), 400, "Bad_key", `header \"K\" is missing`, ""},
		{"a key function's error", nil, custom("", secret), 400, "Bad_key", "", ""},
		{"unavailable", RefusingLocker(errors.Join(core.ErrUnavailable, secret)), byParam("id"), 503, "Unavailable", "", "1"},
		{"misuse", RefusingLocker(errors.Join(core.ErrConflict, secret)), byParam("id"), 500, "Internal", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			logtest.Capture(t)
			service := h.start(t, proto, Route{Path: "/o/:id", Key: c.key, Options: HTTPOptions{Options: Options{Locker: c.locker}}})
			got := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil)
			if got.status != c.status || got.header.Get("Retry-After") != c.retry {
				t.Errorf("%d, Retry-After %q; want %d, %q", got.status, got.header.Get("Retry-After"), c.status, c.retry)
			}
			if strings.Contains(got.body, "secret") || strings.Contains(got.body, "42") {
				t.Errorf("the body leaks: %s", got.body)
			}
			p := got.problem()
			if kind := got.header.Get("Content-Type"); kind != "application/problem+json" {
				t.Errorf("Content-Type %q", kind)
			}
			if !strings.HasSuffix(p.Type, c.kind) || p.Title == "" || p.Status != c.status || !strings.Contains(got.body, c.text) {
				t.Errorf("problem %s", got.body)
			}
			if !json.Valid([]byte(got.body)) {
				t.Errorf("not one body: %s", got.body)
			}
		})
	}
}

func forgedOwnerHeaders(t *testing.T, h HTTP, proto string) {
	locks := locktest.New(t)
	lease := hold(t, locks, "id:42")
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locks}}})
	header := http.Header{}
	for _, name := range []string{"Latchkit-Owner", "X-Lock-Owner", "X-Latchkit-Owner", "Latchkit-Lease", "X-Fence", "Authorization"} {
		header.Set(name, lease.Owner())
	}
	if got := service.do(t.Context(), http.MethodPost, "/o/42", header, nil); got.status != http.StatusConflict {
		t.Errorf("%+v, want 409", got)
	}
	release(t, lease)
}

// Over HTTP/1 the server notices a disconnect only after the body has been read.
func disconnectAfterBodyLeavesQueue(t *testing.T, h HTTP, proto string) {
	for name, c := range map[string]struct {
		key    Key
		filler int
	}{
		"unread": {byParam("id"), 0}, "large": {byParam("id"), 500_000}, "read": {join(byParam("id"), from("json", "amount")), 0},
	} {
		t.Run(name, func(t *testing.T) {
			locks := locktest.New(t)
			locker := &watchedLocker{Locker: locks, calls: make(chan struct{}, 1), errs: make(chan error, 1)}
			service := h.start(t, proto, Route{Path: "/o/:id", Key: c.key,
				Options: HTTPOptions{Options: Options{Locker: locker, Acquire: []core.Option{core.WithWait(2 * waitTimeout)}}}})
			held := "id:42"
			if name == "read" {
				held = core.JoinKey("id:42", "amount:1")
			}
			holder := hold(t, locks, held)
			ctx, cancel := context.WithCancel(t.Context())
			gone := make(chan struct{})
			go func() {
				defer close(gone)
				service.do(ctx, http.MethodPost, "/o/42", jsonType, strings.NewReader(`{"amount":1`+strings.Repeat(" ", c.filler)+"}"))
			}()
			wait(t, locker.calls)
			time.Sleep(20 * time.Millisecond) // it may or may not be in the queue by now
			cancel()
			wait(t, gone)
			locker.wantCanceled(t)
			release(t, holder)
		})
	}
}

func namedKeys(t *testing.T, h HTTP, proto string) {
	for _, isNamed := range []bool{false, true} {
		gate := newGate()
		running := make(chan struct{}, 2)
		block := func(w http.ResponseWriter, _ *http.Request) error {
			running <- struct{}{}
			<-gate
			return respond(w, nil)
		}
		options := HTTPOptions{Options: Options{Locker: locktest.New(t)}}
		user, order := byParam("id"), byParam("id")
		if isNamed {
			user, order = named("user", user), named("order", order)
		}
		service := h.start(t, proto, Route{Path: "/users/:id", Key: user, Options: options, Handler: block},
			Route{Path: "/orders/:id", Key: order, Options: options, Handler: block})
		first := make(chan reply, 1)
		go func() { first <- service.do(t.Context(), http.MethodPost, "/users/7", nil, nil) }()
		wait(t, running)
		second := make(chan reply, 1)
		go func() { second <- service.do(t.Context(), http.MethodPost, "/orders/7", nil, nil) }()
		if isNamed {
			wait(t, running)
		} else if got := <-second; got.status != http.StatusConflict {
			t.Errorf("not named: %+v, want 409", got)
		}
		gate.open()
		<-first
		if isNamed {
			<-second
		}
	}
}

func skipper(t *testing.T, h HTTP, proto string) {
	locker := newKeyRecorder(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: from("header", "K"), Options: HTTPOptions{
		Options: Options{Locker: locker}, Skip: func(r *http.Request) bool { return r.URL.Query().Has("dry") },
	}})
	if got := service.do(t.Context(), http.MethodPost, "/o/42?dry", nil, nil); got.status != http.StatusCreated || len(locker.take()) != 0 {
		t.Errorf("skipped: %+v", got)
	}
	if got := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil); got.status != http.StatusBadRequest {
		t.Errorf("not skipped: %+v", got)
	}
}

func errorHandler(t *testing.T, h HTTP, proto string) {
	var got error
	writes := true
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{
		Options: Options{Locker: RefusingLocker(&core.NotAcquiredError{Key: "id:42"})},
		OnError: func(w http.ResponseWriter, _ *http.Request, err error) {
			if got = err; writes {
				w.WriteHeader(http.StatusTooManyRequests)
				_, _ = io.WriteString(w, "mine")
			}
		},
	}})
	if r := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil); r.status != http.StatusTooManyRequests || r.body != "mine" {
		t.Errorf("%+v", r)
	}
	if !errors.Is(got, core.ErrNotAcquired) {
		t.Errorf("the handler got %v", got)
	}
	writes = false
	if r := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil); r.status != http.StatusConflict {
		t.Errorf("a handler that writes nothing: %+v, want 409", r)
	}
}

func customSuccess(t *testing.T, h HTTP, proto string) {
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"),
		Options: HTTPOptions{Options: Options{Locker: locktest.New(t), Cooldown: time.Minute}, Success: func(status int) bool { return status == 202 || status == 422 }},
		Handler: func(w http.ResponseWriter, r *http.Request) error {
			if r.URL.Query().Has("fail") {
				return respond(w, ErrFailed)
			}
			return respond(w, nil)
		}})
	post := func(target string) int { return service.do(t.Context(), http.MethodPost, target, nil, nil).status }
	if a, b := post("/o/1"), post("/o/1"); a != 201 || b != 201 {
		t.Errorf("201 counts as a failure here: %d, %d", a, b)
	}
	if a, b := post("/o/2?fail"), post("/o/2"); a != 422 || b != 409 {
		t.Errorf("422 counts as a success here: %d, %d", a, b)
	}
}

// A route may match a subtree that has its own router. A payment must not block a cancellation
// there either.
func cooldownAroundARouter(t *testing.T, h HTTP, proto string) {
	service := h.start(t, proto, Route{Path: "/orders/*rest", Key: from("header", "Order"),
		Options: HTTPOptions{Options: Options{Locker: locktest.New(t), Cooldown: time.Minute}}})
	for _, c := range []struct {
		target string
		status int
	}{{"/orders/pay", 201}, {"/orders/cancel", 201}, {"/orders/pay", 409}, {"/orders/" + strings.Repeat("x", 5000), 400}} {
		got := service.do(t.Context(), http.MethodPost, c.target, http.Header{"Order": {"42"}}, nil)
		if got.status != c.status {
			t.Errorf("%.20s: %+v, want %d", c.target, got, c.status)
		}
	}
}

// discardLogs keeps what the cases log on purpose out of the test's output.
func discardLogs(t *testing.T) {
	logtest.Capture(t) // restores the logger afterwards
	slog.SetDefault(slog.New(slog.DiscardHandler))
}
