package adaptertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
)

// SuccessCases are the cases about success that need a connection. The rule itself is the table
// of [RunSuccess].
var SuccessCases = Feature{
	http: []httpCase{
		{"what success is", customSuccess},
		{"replay: what success is", replaySuccess},
		{"replay: a lost lock is no success", lostIsNoSuccess},
		{"replay: the refusal of an inner lock is no success", innerRefusal},
		{"a handler that stops with its client has failed", silentAfterDisconnect},
		{"replay: an error after the response", errorAfterResponse},
	},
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
		t.Errorf("201 counts as a failure here: got %d and %d, want 201 twice", a, b)
	}
	if a, b := post("/o/2?fail"), post("/o/2"); a != 422 || b != 409 {
		t.Errorf("422 counts as a success here: got %d and %d, want 422 and 409", a, b)
	}
}

// WithSuccess applies to replay as it does to cooldowns.
func replaySuccess(t *testing.T, h HTTP, proto string) {
	var runs atomic.Int32
	route := replayRoute(t, func(w http.ResponseWriter, r *http.Request) error {
		if r.URL.Query().Has("declined") {
			w.WriteHeader(http.StatusPaymentRequired)
		}
		_, err := fmt.Fprintf(w, "run %d", runs.Add(1))
		return err
	})
	route.Options.Success = func(status int) bool { return status == http.StatusPaymentRequired }
	service := h.start(t, proto, route)
	post := func(target, key string) string {
		got := service.do(t.Context(), http.MethodPost, target, withKey(key), nil)
		return fmt.Sprint(got.status, " ", got.body)
	}
	for _, want := range []string{"200 run 1", "200 run 2"} {
		if got := post("/o/1", "a"); got != want {
			t.Errorf("200 counts as a failure here: %s, want %s", got, want)
		}
	}
	for range 2 {
		if got := post("/o/1?declined", "b"); got != "402 run 3" {
			t.Errorf("402 counts as a success here: got %s, want 402 run 3", got)
		}
	}
}

// A lost lock is a failure, even if WithSuccess accepts the status that was never sent.
func lostIsNoSuccess(t *testing.T, h HTTP, proto string) {
	route := replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error { return core.ErrLost })
	route.Options.Success = func(int) bool { return true }
	service := h.start(t, proto, route)
	for range 2 {
		if got := service.do(t.Context(), http.MethodPost, "/o/1", withKey("k"), nil); !h.NoHandlerErrors && got.status != http.StatusServiceUnavailable {
			t.Errorf("%+v, want 503", got)
		}
	}
}

// A submission whose order is busy has not been processed, even if WithSuccess accepts 409.
func innerRefusal(t *testing.T, h HTTP, proto string) {
	locks := locktest.New(t)
	inner := Route{Method: http.MethodPost, Path: "/o/:id", Key: named("order", byParam("id")), Options: HTTPOptions{Options: Options{Locker: locks}},
		Handler: func(w http.ResponseWriter, _ *http.Request) error { return respond(w, nil) }}
	within := h.mount(t, inner)
	outer := replayRoute(t, func(w http.ResponseWriter, r *http.Request) error {
		within.ServeHTTP(struct{ http.ResponseWriter }{w}, r) // as many middlewares wrap it
		return nil
	})
	outer.Options.Success = func(status int) bool { return status < http.StatusInternalServerError }
	services := map[string]*service{"a service within another": h.start(t, proto, outer)}
	if slices.Contains(h.Levels, AtRouter) {
		outer.Level, outer.Path = AtRouter, "/other"
		services["two middlewares"] = h.start(t, proto, outer, inner)
	}
	for name, service := range services {
		post := func() int { return service.do(t.Context(), http.MethodPost, "/o/42", withKey(name), nil).status }
		holder := hold(t, locks, "order:42")
		if status := post(); status != http.StatusConflict {
			t.Errorf("%s: got %d while the order is busy, want 409", name, status)
		}
		release(t, holder)
		if status := post(); status != http.StatusCreated {
			t.Errorf("%s: got %d when the order is free, want 201", name, status)
		}
	}
}

// A handler that stops when its client leaves, and writes nothing, has failed.
func silentAfterDisconnect(t *testing.T, h HTTP, proto string) {
	running := make(chan struct{}, 1)
	options := HTTPOptions{Success: func(status int) bool { return status == http.StatusOK }, Options: Options{Locker: locktest.New(t),
		Cooldown: time.Minute, Acquire: []core.Option{core.WithWait(2 * waitTimeout)}}}
	service := h.start(t, proto, Route{Method: http.MethodPost, Path: "/o/:id", Key: byParam("id"), Options: options,
		Handler: func(w http.ResponseWriter, r *http.Request) error {
			if !r.URL.Query().Has("slow") {
				return respond(w, nil)
			}
			running <- struct{}{}
			<-r.Context().Done()
			return r.Context().Err()
		}})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		wait(t, "the handler to start", running)
		cancel()
	}()
	service.do(ctx, http.MethodPost, "/o/42?slow", nil, nil)
	if got := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil); got.status != http.StatusCreated {
		t.Errorf("the retry got %+v, want 201", got)
	}
}

// An error does not always mean that the response was cut short.
func errorAfterResponse(t *testing.T, h HTTP, proto string) {
	h.skipIfBuffered(t)
	if h.NoHandlerErrors {
		t.Skip("handlers of this framework return no error")
	}

	for name, c := range map[string]struct {
		header     []string
		body       string
		isReplayed bool
	}{
		"a JSON document":      {[]string{"Content-Type", "application/json"}, `{"order":42}`, true},
		"the declared length":  {[]string{"Content-Length", "4"}, "paid", true},
		"half a JSON document": {[]string{"Content-Type", "application/json"}, `[{"order":42}`, false},
		"text":                 {[]string{"Content-Type", "text/csv"}, "42,paid\n", false},
	} {
		service := h.start(t, proto, replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error {
			w.Header().Set(c.header[0], c.header[1])
			_, _ = io.WriteString(w, c.body)
			return io.ErrUnexpectedEOF
		}))

		service.do(t.Context(), http.MethodPost, "/o/1", withKey("k"), nil)
		got := service.do(t.Context(), http.MethodPost, "/o/1", withKey("k"), nil).result()
		if c.isReplayed && !(got.Replayed && got.Text == c.body) || !c.isReplayed && got.Reason != admit.Completed {
			t.Errorf("%s: %+v, want replayed %v", name, got, c.isReplayed)
		}
	}
}
