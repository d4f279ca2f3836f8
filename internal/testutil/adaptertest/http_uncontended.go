package adaptertest

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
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

// The cases in this file are about requests whose key is free. The lock must not get in their way.

// A webhook's handler acknowledges the event first, and then does the work.
func flushIsObeyed(t *testing.T, h HTTP, proto string) {
	h.skipIfBuffered(t)
	for status, body := range map[int]string{http.StatusOK: "success", http.StatusNoContent: ""} {
		for _, options := range []Options{{}, {Replay: keep}} {
			options.Locker = locktest.New(t)
			received := make(chan struct{})
			service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: options},
				Handler: func(w http.ResponseWriter, _ *http.Request) error {
					if body != "" {
						w.Header().Set("Content-Length", strconv.Itoa(len(body)))
					}
					w.WriteHeader(status)
					_, _ = io.WriteString(w, body)
					w.(http.Flusher).Flush()

					select {
					case <-received:
					case <-time.After(waitTimeout):
						t.Errorf("the client has not received the flushed %d", status)
					}
					return nil
				}})

			res, err := service.client.Post(service.url+"/o/1", "", nil)
			if err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(body))
			_, err = io.ReadFull(res.Body, got)
			close(received)
			_ = res.Body.Close()
			if res.StatusCode != status || string(got) != body || err != nil {
				t.Errorf("%d %q, %v; want %d %q", res.StatusCode, got, err, status, body)
			}
		}
	}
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
	wait(t, running)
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
			t.Errorf("%s: %+v", id, got)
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
