package adaptertest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// LockCases are about exclusion, waiting and release.
var LockCases = Feature{
	common: []commonCase{
		{"one of fifty runs", oneOfFiftyRuns},
		{"two orders side by side", differentKeysRunConcurrently},
		{"a panic frees the key", panicFreesKey},
		{"a client that hangs up does not free the key", disconnectKeepsKey},
		{"a client that disconnects leaves the queue", disconnectLeavesQueue},
		{"the server's deadline ends the wait", serverDeadline},
		{"degraded leases", degraded},
		{"a wait that is served", waiterIsServed},
		{"a lock that was not needed", noLease},
		{"no locker, and the default one", defaultLocker},
	},
	http: []httpCase{
		{"handler changes the request", changedRequest},
		{"forged headers", forgedOwnerHeaders},
		{"skipper", skipper},
		{"a detached handler does not notice a disconnect", detachedHandler},
		{"the response ends after the release", responseEndsAfterRelease},
	},
}

func oneOfFiftyRuns(t *testing.T, a Adapter) {
	var runs, busy, handled atomic.Int32
	gate := newGate()
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t)}, Handle: gate.handle(&runs)})
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			switch result := call(t.Context(), "pay", "42"); {
			case result.handled():
				handled.Add(1)
			case result.Reason == admit.Busy:
				busy.Add(1)
			default:
				t.Errorf("got %+v, want the handler to run or the reason busy", result)
			}
		})
	}
	testwait.Until(t, "49 refusals", func() bool { return busy.Load() == 49 })
	gate.open()
	all.Wait()
	if runs.Load() != 1 || handled.Load() != 1 {
		t.Errorf("%d runs, %d handled; want 1 and 1", runs.Load(), handled.Load())
	}
	if again := call(t.Context(), "pay", "42"); !again.handled() {
		t.Errorf("afterwards: got %+v, want the handler to run", again)
	}
}

func differentKeysRunConcurrently(t *testing.T, a Adapter) {
	var runs atomic.Int32
	gate := newGate()
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t)}, Handle: gate.handle(&runs)})
	var all sync.WaitGroup
	for _, id := range []string{"1", "2"} {
		all.Go(func() {
			if result := call(t.Context(), "pay", id); !result.handled() {
				t.Errorf("order %s: got %+v, want the handler to run", id, result)
			}
		})
	}
	testwait.Until(t, "both to run", func() bool { return runs.Load() == 2 })
	if result := call(t.Context(), "cancel", "1"); result.Reason != admit.Busy {
		t.Errorf("another operation on order 1: %+v, want busy", result)
	}
	gate.open()
	all.Wait()
}

func panicFreesKey(t *testing.T, a Adapter) {
	locks := a.locks(t)
	var panics atomic.Bool
	panics.Store(true)
	call := a.Serve(t, Service{
		Options: Options{Locker: locks, Cooldown: time.Minute},
		Handle: func(context.Context, string) error {
			if panics.Load() {
				panic("test panic")
			}
			return nil
		},
	})
	if result := call(t.Context(), "pay", "42"); !result.Failed {
		t.Errorf("got %+v, want a failure from the recovery of the panic", result)
	}
	wantFree(t, locks, "order:42")
	panics.Store(false)
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Errorf("after the panic: got %+v, want the handler to run", result)
	}
}

func disconnectKeepsKey(t *testing.T, a Adapter) {
	locks := a.locks(t)
	running, finish := make(chan struct{}), make(chan struct{})
	call := a.Serve(t, Service{Options: Options{Locker: locks}, Handle: func(ctx context.Context, _ string) error {
		close(running)
		<-ctx.Done() // the client has gone
		<-finish
		return ctx.Err()
	}})
	ctx, cancel := context.WithCancel(t.Context())
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		call(ctx, "pay", "42")
	}()
	wait(t, "the handler to start", running)
	cancel()
	wait(t, "the canceled request to return", gone)
	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Busy {
		t.Errorf("while the handler runs: %+v, want busy", result)
	}
	close(finish)
	wantFree(t, locks, "order:42")
}

func disconnectLeavesQueue(t *testing.T, a Adapter) {
	for _, replay := range []time.Duration{0, time.Minute} { // with which the handler would outlive its client
		if replay > 0 && a.Streams {
			continue
		}
		locks := a.locks(t)
		locker := &watchedLocker{Locker: locks, calls: make(chan struct{}, 1), errs: make(chan error, 1)}
		call := a.Serve(t, Service{
			Options: Options{Locker: locker, Replay: replay, Acquire: []core.Option{core.WithWait(core.Forever)}}, Handle: succeed,
		})
		holder := hold(t, locks, "order:42")
		ctx, cancel := context.WithCancel(t.Context())
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			call(ctx, "pay", "42")
		}()
		wait(t, "the request to call Acquire", locker.calls)
		cancel()
		wait(t, "the canceled request to return", gone)
		locker.wantCanceled(t)
		release(t, holder)
	}
}

func serverDeadline(t *testing.T, a Adapter) {
	locks := a.locks(t)
	call := a.Serve(t, Service{
		Options:  Options{Locker: locks, Acquire: []core.Option{core.WithWait(core.Forever)}},
		Handle:   succeed,
		Deadline: 50 * time.Millisecond,
	})
	holder := hold(t, locks, "order:42")
	result := call(t.Context(), "pay", "42")
	// On the wire a deadline may look like any other reason to come again later.
	if result.Reason != admit.Deadline && (result.Reason != admit.Unavailable || result.RetryAfter != time.Second) {
		t.Errorf("%+v, want a rejection for the deadline", result)
	}
	release(t, holder)
}

func degraded(t *testing.T, a Adapter) {
	locks, err := core.New(alwaysDegraded{core.Local()})
	if err != nil {
		t.Fatal(err)
	}
	for _, refuse := range []bool{false, true} {
		call := a.Serve(t, Service{Options: Options{Locker: locks, RefuseDegraded: refuse}, Handle: succeed})
		for range 2 { // the second finds a key that the first has freed
			result := call(t.Context(), "pay", "42")
			if refuse && result.Reason != admit.Unavailable || !refuse && !result.handled() {
				t.Errorf("refuse %v: got %+v, want the reason unavailable if degraded locks are refused, or else the handler to run", refuse, result)
			}
		}
		holder := hold(t, locks, "order:42") // as another request that is about to be refused
		if result := call(t.Context(), "pay", "42"); refuse != (result.Reason == admit.Unavailable) {
			t.Errorf("refuse %v: behind a degraded lock got %+v, want the reason unavailable exactly if degraded locks are refused",
				refuse, result)
		}
		release(t, holder)
	}
}

func waiterIsServed(t *testing.T, a Adapter) {
	locks := a.locks(t)
	locker := &watchedLocker{Locker: locks, calls: make(chan struct{}, 1), errs: make(chan error, 1)}
	call := a.Serve(t, Service{
		Options: Options{Locker: locker, Acquire: []core.Option{core.WithWait(waitTimeout)}}, Handle: succeed,
	})
	holder := hold(t, locks, "order:42")
	results := make(chan Result, 1)
	go func() { results <- call(t.Context(), "pay", "42") }()
	wait(t, "the request to call Acquire", locker.calls)
	release(t, holder)
	if result := <-results; !result.handled() {
		t.Errorf("the waiter got %+v, want a success after the release", result)
	}
}

func noLease(t *testing.T, a Adapter) {
	call := a.Serve(t, Service{
		Options: Options{Locker: noOpLocker, Cooldown: time.Second, RefuseDegraded: true},
		Handle: func(ctx context.Context, _ string) error {
			if ctx.Done() == nil {
				return errors.New("not the context of the call")
			}
			return nil
		},
	})
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Errorf("got %+v, want the handler to succeed with the call's context", result)
	}
}

func defaultLocker(t *testing.T, a Adapter) {
	before := core.Default()
	defer core.SetDefault(before)
	call := a.Serve(t, Service{Handle: succeed})
	core.SetDefault(nil)
	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Misuse {
		t.Errorf("without a locker: %+v, want misuse", result)
	}
	core.SetDefault(a.locks(t))
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Errorf("with the default locker: got %+v, want the handler to run", result)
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
		t.Errorf("got %+v, want 201", got)
	}
	wantFree(t, locks, "id:1")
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

func skipper(t *testing.T, h HTTP, proto string) {
	locker := newKeyRecorder(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: from("header", "K"), Options: HTTPOptions{
		Options: Options{Locker: locker}, Skip: func(r *http.Request) bool { return r.URL.Query().Has("dry") },
	}})
	if got := service.do(t.Context(), http.MethodPost, "/o/42?dry", nil, nil); got.status != http.StatusCreated || len(locker.take()) != 0 {
		t.Errorf("a skipped request got %+v, want 201 and no key locked", got)
	}
	if got := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil); got.status != http.StatusBadRequest {
		t.Errorf("a request that is not skipped got %+v, want 400", got)
	}
}

// A detached handler learns of a disconnect neither from its context nor from its writes.
func detachedHandler(t *testing.T, h HTTP, proto string) {
	for name, options := range map[string]HTTPOptions{
		"detached": {Detached: true},
		"replay":   {Options: Options{Replay: keep, MaxReplay: 1 << 20}},
	} {
		t.Run(name, func(t *testing.T) {
			running, ended := make(chan struct{}), make(chan error, 1)
			options.Locker = locktest.New(t)
			service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: options,
				Handler: func(w http.ResponseWriter, r *http.Request) error {
					_, _ = io.WriteString(w, strings.Repeat("x", 1000))
					flusher := http.NewResponseController(w)
					err := flusher.Flush()
					close(running)
					for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end) && err == nil; { // long enough for a server to see the client's end
						_, err = io.WriteString(w, strings.Repeat("x", 1000))
						if err == nil {
							err = flusher.Flush()
						}
						time.Sleep(5 * time.Millisecond)
					}
					if err == nil {
						err = r.Context().Err()
					}
					ended <- err
					return err
				}})
			ctx, hangUp := context.WithCancel(t.Context())
			gone := make(chan struct{})
			go func() {
				defer close(gone)
				service.do(ctx, http.MethodPost, "/o/1", nil, nil)
			}()
			wait(t, "the handler to start", running)
			hangUp()
			wait(t, "the canceled request to return", gone)
			if err := <-ended; err != nil {
				t.Errorf("the handler heard of it: %v", err)
			}
			if name == "replay" {
				testwait.Until(t, "the response", func() bool {
					got := service.do(t.Context(), http.MethodPost, "/o/1", nil, nil)
					return got.status == http.StatusOK && len(got.body) > 2000 && len(got.body)%1000 == 0
				})
			}
		})
	}
}

// A client that has the whole response may send its next request to an instance nearer to Redis.
func responseEndsAfterRelease(t *testing.T, h HTTP, proto string) {
	body := strings.Repeat("x", 20<<10)
	for name, c := range map[string]struct {
		want    string
		respond func(w http.ResponseWriter)
	}{
		"Write":       {body, func(w http.ResponseWriter) { _, _ = w.Write([]byte(body)) }},
		"WriteString": {body, func(w http.ResponseWriter) { _, _ = io.WriteString(w, body) }},
		"ReadFrom":    {body, func(w http.ResponseWriter) { _, _ = io.CopyN(w, strings.NewReader(body+"y"), int64(len(body))) }},
		"one byte":    {"x", func(w http.ResponseWriter) { _, _ = io.WriteString(w, "x") }},
		"no body":     {"", func(w http.ResponseWriter) { w.WriteHeader(http.StatusNoContent) }},
	} {
		backend := distantBackend{core.Local(), new(atomic.Int32)}
		locks, err := core.New(backend)
		if err != nil {
			t.Fatal(err)
		}
		service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locks}},
			Handler: func(w http.ResponseWriter, _ *http.Request) error {
				w.Header().Set("Content-Length", strconv.Itoa(len(c.want)))
				c.respond(w)
				return nil
			}})

		got := service.do(t.Context(), http.MethodPost, "/o/1", nil, nil)
		if backend.releases.Load() != 1 {
			t.Errorf("%s: the client has the whole response, want exactly one release before that", name)
		}
		if got.err != nil || got.body != c.want {
			t.Errorf("%s: %d with %d bytes, %v; want %d bytes", name, got.status, len(got.body), got.err, len(c.want))
		}
		if err := locks.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

// distantBackend is a backend whose releases take effect late. It counts those that have finished.
type distantBackend struct {
	core.Backend
	releases *atomic.Int32
}

func (b distantBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	defer b.releases.Add(1)
	time.Sleep(20 * time.Millisecond)
	return b.Backend.Release(ctx, h, after)
}
