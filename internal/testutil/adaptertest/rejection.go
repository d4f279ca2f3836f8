package adaptertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// RejectionCases are about what a rejected client gets.
var RejectionCases = Feature{
	common: []commonCase{
		{"retry advice", retryAdvice},
		{"backend down is not busy", backendDown},
		{"other errors of the lock", lockErrors},
		{"a mistake is logged once", mistakeIsLoggedOnce},
	},
	http: []httpCase{
		{"problems", problemResponses},
		{"error handler", errorHandler},
		{"a client that has left gets a bare 499", clientGone},
	},
	redis: []redisCase{{"the server is down", redisIsDown}},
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
				t.Errorf("the body is %s, want neither the cause nor the key in it", got.body)
			}
			p := got.problem()
			if kind := got.header.Get("Content-Type"); kind != "application/problem+json" {
				t.Errorf("Content-Type is %q, want application/problem+json", kind)
			}
			if !strings.HasSuffix(p.Type, c.kind) || p.Title == "" || p.Status != c.status || !strings.Contains(got.body, c.text) {
				t.Errorf("the problem is %s, want a title, a type that ends in %s, the status %d and the text %q", got.body, c.kind, c.status, c.text)
			}
			if !json.Valid([]byte(got.body)) {
				t.Errorf("the body is %s, want one JSON document", got.body)
			}
		})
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
		t.Errorf("got %+v, want the error handler's 429 and body", r)
	}
	if !errors.Is(got, core.ErrNotAcquired) {
		t.Errorf("the error handler got %v, want ErrNotAcquired", got)
	}
	writes = false
	if r := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil); r.status != http.StatusConflict {
		t.Errorf("a handler that writes nothing: %+v, want 409", r)
	}
}

func clientGone(t *testing.T, h HTTP, _ string) {
	service := h.mount(t, Route{Method: http.MethodPost, Path: "/o/:id", Key: byParam("id"),
		Options: HTTPOptions{Options: Options{Locker: RefusingLocker(context.Canceled)}},
		Handler: func(w http.ResponseWriter, _ *http.Request) error { return respond(w, nil) }})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	w := httptest.NewRecorder()
	service.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/o/1", nil))
	if w.Code != httplock.StatusClientGone || w.Body.Len() != 0 {
		t.Errorf("got %d %q, want 499 without a body", w.Code, w.Body)
	}
}

func retryAdvice(t *testing.T, a Adapter) {
	held := func(left time.Duration) core.Locker {
		return RefusingLocker(&core.NotAcquiredError{Key: "order:42", RetryAfter: left})
	}
	for _, c := range []struct {
		name   string
		locker core.Locker
		set    time.Duration
		want   time.Duration
	}{
		{"1 s unless set", held(30 * time.Second), 0, time.Second},
		{"1 s where nothing is known", held(0), 0, time.Second},
		{"as configured", held(30 * time.Second), 7 * time.Second, 7 * time.Second},
		{"never beyond the holder's lease", held(2200 * time.Millisecond), 7 * time.Second, 2200 * time.Millisecond},
		{"nor what is usual", held(300 * time.Millisecond), 0, 300 * time.Millisecond},
		{"what is left of a cooldown", RefusingLocker(&core.NotAcquiredError{Completed: true, RetryAfter: 4100 * time.Millisecond}),
			time.Second, 4100 * time.Millisecond},
		{"backend down", RefusingLocker(core.ErrUnavailable), 3 * time.Second, 3 * time.Second},
		{"what is left of a quarantine", RefusingLocker(&core.QuarantineError{RetryAfter: 41 * time.Second}), time.Second, 41 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			call := a.Serve(t, Service{Options: Options{Locker: c.locker, RetryAfter: c.set}, Handle: succeed})
			result := call(t.Context(), "pay", "42")
			if roundedUp := (c.want + time.Second - 1).Truncate(time.Second); result.RetryAfter != c.want &&
				result.RetryAfter != roundedUp {
				t.Errorf("retry after %v, want %v: %+v", result.RetryAfter, c.want, result)
			}
		})
	}
}

func backendDown(t *testing.T, a Adapter) {
	for _, err := range []error{core.ErrUnavailable, core.ErrClosed, core.ErrTooManyWaiters,
		fmt.Errorf("%w: %w", core.ErrUnavailable, context.DeadlineExceeded)} {
		call := a.Serve(t, Service{Options: Options{Locker: RefusingLocker(err)}, Handle: succeed})
		if result := call(t.Context(), "pay", "42"); result.Reason != admit.Unavailable {
			t.Errorf("%v: %+v, want unavailable", err, result)
		}
	}
}

func lockErrors(t *testing.T, a Adapter) {
	for _, err := range []error{core.ErrConflict, core.ErrInvalidOption, core.ErrDenied, errors.New("of a Locker's own")} {
		call := a.Serve(t, Service{Options: Options{Locker: RefusingLocker(err)}, Handle: succeed})
		if result := call(t.Context(), "pay", "42"); result.Reason != admit.Misuse {
			t.Errorf("%v: %+v, want misuse", err, result)
		}
	}
}

// The error of a missing table has the request's key in its text.
func mistakeIsLoggedOnce(t *testing.T, a Adapter) {
	logged := logtest.Capture(t)
	for services := 1; services <= 2; services++ {
		locker := core.LockerFunc(func(_ context.Context, key string, _ ...core.Option) (*core.Lease, error) {
			return nil, fmt.Errorf("acquire %q: %w: the table is missing", key, core.ErrInvalidOption)
		})
		call := a.Serve(t, Service{Options: Options{Locker: locker}, Handle: succeed})
		for order := range 20 {
			call(t.Context(), "pay", fmt.Sprint(order+1))
		}

		if lines := strings.Count(logged.String(), "the table is missing"); lines != services {
			t.Fatalf("%d services logged %d lines, want one each:\n%s", services, lines, logged)
		}
	}
}

func redisIsDown(t *testing.T, h HTTP, server *redistest.Server) {
	a := h.onRedis(server)
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), RetryAfter: 3 * time.Second}, Handle: succeed})
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Fatalf("while Redis is up: got %+v, want a success", result)
	}
	server.Kill()
	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Unavailable || result.RetryAfter != 3*time.Second {
		t.Errorf("%+v, want unavailable", result)
	}
}
