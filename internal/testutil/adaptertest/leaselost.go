package adaptertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
)

// LeaseLostCases are about a lease that ends while its handler runs.
var LeaseLostCases = Feature{
	common: []commonCase{
		{"lease lost under the handler", leaseLost},
		{"a handler reports a lost lock", handlerReportsLoss},
	},
	http: []httpCase{
		{"a handler that writes nothing when its lock is lost", silentAfterLoss},
	},
}

func leaseLost(t *testing.T, a Adapter) {
	locks := a.locks(t)
	causes := make(chan error, 1)
	var responds atomic.Bool
	call := a.Serve(t, Service{
		Options: Options{Locker: locks, Cooldown: time.Minute, RetryAfter: 7 * time.Second,
			Acquire: []core.Option{core.WithTTL(time.Second)}},
		Handle: func(ctx context.Context, _ string) error {
			if err := a.lose(t.Context(), locks, "order:42"); err != nil {
				t.Errorf("losing the lease: %v", err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(waitTimeout):
			}
			causes <- context.Cause(ctx)
			if responds.Load() {
				return nil
			}
			return ctx.Err()
		},
	})
	for _, responded := range []bool{true, false} {
		responds.Store(responded)
		result := call(t.Context(), "pay", "42")
		if cause := <-causes; !errors.Is(cause, core.ErrLost) {
			t.Errorf("the context ended with %v, want ErrLost", cause)
		}
		if responded && !result.handled() {
			t.Errorf("got %+v, want the handler's own response", result)
		}
		if !responded && !result.lost(7*time.Second) {
			t.Errorf("a returned cancellation: %+v, want a retry after 7 s", result)
		}
		wantFree(t, locks, "order:42")
	}
}

// A handler may itself report the end of a lock, whether the middleware's or its own.
func handlerReportsLoss(t *testing.T, a Adapter) {
	if a.NoHandlerErrors {
		t.Skip("the handlers of this framework return no error, so none can report a lost lock")
	}
	for _, err := range []error{core.ErrLost, core.ErrMaxHold, core.ErrClosed} {
		for _, returned := range []error{err, fmt.Errorf("pay: %w", err), errors.Join(errors.New("query"), err)} {
			call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Cooldown: time.Minute},
				Handle: func(context.Context, string) error { return returned }})
			for range 2 {
				if result := call(t.Context(), "pay", "42"); !result.lost(time.Second) {
					t.Errorf("%v: %+v, want a retry", returned, result)
				}
			}
		}
	}
}

// The client would take an empty 200 for a success.
func silentAfterLoss(t *testing.T, h HTTP, proto string) {
	for _, options := range []Options{{}, {Cooldown: time.Minute}, {Replay: keep}} {
		locks := locktest.New(t)
		options.Locker = locks
		service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: options},
			Handler: func(_ http.ResponseWriter, r *http.Request) error {
				for _, held := range locks.Leases() {
					if err := locks.ForceRelease(t.Context(), held.Key); err != nil {
						t.Error(err)
					}
				}
				<-r.Context().Done()
				return nil
			}})
		for range 2 {
			if got := service.do(t.Context(), http.MethodPost, "/o/1", nil, nil); got.status != http.StatusServiceUnavailable || got.header.Get("Retry-After") != "1" {
				t.Errorf("%+v, want 503", got)
			}
		}
	}
}

// lost reports whether the client is advised to retry because a lock was lost.
func (a Result) lost(after time.Duration) bool {
	return (a.Reason == admit.Unavailable || a.Reason == admit.LeaseLost) && a.RetryAfter == after
}
