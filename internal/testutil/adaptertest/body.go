package adaptertest

import (
	"bytes"
	"context"
	"io"
	"mime/multipart"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// BodyCases are about reading, limiting and restoring the request body.
var BodyCases = Feature{
	http: []httpCase{
		{"form fields stay", formIsRestored},
		{"bodies are restored", bodyIsRestored},
		{"body over the cap", bodyOverLimit},
		{"a client that disconnects after it has sent a body", disconnectAfterBodyLeavesQueue},
		{"the body budget is for requests that wait", budgetIsForWaiters},
		{"waiters do not stall their connection", waitersShareAConnection},
	},
}

func countWaiters(locks *core.Locks) (n int) {
	for _, queue := range locks.Waiting() {
		n += queue.Count
	}
	return n
}

func budgetIsForWaiters(t *testing.T, h HTTP, proto string) {
	if h.Buffered {
		t.Skip("this framework buffers bodies itself, outside the budget")
	}
	web.SetBodyBudget(1)
	defer web.SetBodyBudget(web.DefaultBodyBudget)

	locks, running, gate := locktest.New(t, core.WithWait(waitTimeout)), make(chan struct{}, 1), newGate()
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locks, Replay: keep}},
		Handler: func(w http.ResponseWriter, r *http.Request) error {
			if r.URL.Path == "/o/slow" {
				running <- struct{}{}
				<-gate
			}
			return respond(w, nil)
		}})
	upload := func(id string) Result {
		return service.do(t.Context(), http.MethodPost, "/o/"+id, nil, bytes.NewReader(make([]byte, 100<<10))).result()
	}
	wantServed := func(id string) {
		if got := upload(id); !got.handled() {
			t.Errorf("%s: %+v, want it served", id, got)
		}
	}

	var all sync.WaitGroup
	defer all.Wait()
	defer gate.open()

	// A request that runs leaves the budget to one that waits.
	all.Go(func() { wantServed("slow") })
	wait(t, "the handler to start", running)
	wantServed("free")
	if t.Failed() {
		return
	}
	defer release(t, hold(t, locks, "id:held"))
	all.Go(func() { wantServed("held") })
	testwait.Until(t, "the waiter", func() bool { return countWaiters(locks) == 1 })

	// Now the budget is used up.
	wantServed("also-free")
	if got := upload("free"); !got.Replayed {
		t.Errorf("a retry: %+v, want it replayed", got)
	}
	if got := upload("held"); got.Reason != admit.Unavailable || got.RetryAfter == 0 {
		t.Errorf("a second waiter: %+v, want 503 with Retry-After", got)
	}
}

// Over HTTP/2 all requests of a connection share a flow control window, of 1 MiB by default.
func waitersShareAConnection(t *testing.T, h HTTP, proto string) {
	if proto != "HTTP/2.0" {
		t.Skip("each request has its own connection")
	}
	locks := locktest.New(t, core.WithWait(core.Forever))
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locks}},
		Handler: func(w http.ResponseWriter, r *http.Request) error {
			_, err := io.Copy(io.Discard, r.Body)
			return respond(w, err)
		}})
	body := strings.Repeat("x", 200<<10)
	wantServed := func(id string) {
		if got := service.do(t.Context(), http.MethodPost, "/o/"+id, nil, strings.NewReader(body)); got.status != http.StatusCreated {
			t.Errorf("order %s: got %+v, want 201", id, got)
		}
	}
	wantServed("first") // opens the connection that the others use

	var all sync.WaitGroup
	defer all.Wait()
	defer release(t, hold(t, locks, "id:held"))

	const waiters = 8
	for range waiters {
		all.Go(func() { wantServed("held") })
	}
	testwait.Until(t, "the waiters", func() bool { return countWaiters(locks) == waiters })
	wantServed("free")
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
			t.Errorf("%s: got %+v and the keys %q, want the body 172 and only the key id:7", kind, got, keys)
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
				t.Errorf("key %v, %s body: got %+v, want 201", key, name, got)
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
				t.Errorf("a body of exactly the limit: got %+v, want 201", got)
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
			wait(t, "the request to call Acquire", locker.calls)
			time.Sleep(20 * time.Millisecond) // it may or may not be in the queue by now
			cancel()
			wait(t, "the canceled request to return", gone)
			locker.wantCanceled(t)
			release(t, holder)
		})
	}
}
