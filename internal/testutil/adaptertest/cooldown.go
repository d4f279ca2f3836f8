package adaptertest

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
)

// CooldownCases are about WithCooldown.
var CooldownCases = Feature{
	common: []commonCase{
		{"cooldown after success only", cooldown},
		{"cooldown of an operation", cooldownPerRoute},
		{"a cooldown and a lock", cooldownAndLock},
	},
	http: []httpCase{
		{"a cooldown around a router", cooldownAroundARouter},
		{"two clicks on a multipart form", cooldownOfMultipartForm},
		{"one body for two resources", cooldownOfBodyAndParam},
	},
}

func cooldown(t *testing.T, a Adapter) {
	var outcome atomic.Value
	set := func(err error) { outcome.Store(&err) }
	locks := a.locks(t)
	call := a.Serve(t, Service{
		Options: Options{Locker: locks, Cooldown: time.Minute},
		Handle:  func(context.Context, string) error { return *outcome.Load().(*error) },
	})
	for _, failure := range []error{ErrFailed, errors.New("the server's fault")} {
		set(failure)
		for range 2 {
			if result := call(t.Context(), "pay", "42"); !result.Failed {
				t.Errorf("after %v: %+v, want it to run at once", failure, result)
			}
		}
	}
	set(nil)
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Fatalf("the first call got %+v, want the handler to run", result)
	}
	result := call(t.Context(), "pay", "42")
	if result.Reason != admit.Completed || result.RetryAfter <= 50*time.Second || result.RetryAfter > time.Minute {
		t.Errorf("second: %+v, want completed, and what is left of a minute", result)
	}
	if result := call(t.Context(), "pay", "43"); !result.handled() {
		t.Errorf("another order got %+v, want the handler to run", result)
	}
}

// The lock belongs to the resource, and the cooldown to the operation.
func cooldownPerRoute(t *testing.T, a Adapter) {
	for order, perRoute := range map[string]bool{"1": false, "2": true} {
		call := a.Serve(t, Service{
			Options: Options{Locker: a.locks(t), Cooldown: time.Minute, PerRoute: perRoute}, Handle: succeed,
		})
		if result := call(t.Context(), "pay", order); !result.handled() {
			t.Fatalf("pay got %+v, want the handler to run", result)
		}
		if result := call(t.Context(), "cancel", order); !result.handled() {
			t.Errorf("cancel after pay, per route %v: got %+v, want the handler to run", perRoute, result)
		}
		for _, op := range []string{"pay", "cancel"} {
			if result := call(t.Context(), op, order); result.Reason != admit.Completed {
				t.Errorf("%s again, per route %v: %+v, want completed", op, perRoute, result)
			}
		}
	}
}

// While one operation holds the resource the others are busy, but a duplicate of a finished one is
// completed.
func cooldownAndLock(t *testing.T, a Adapter) {
	running, finish := make(chan struct{}), make(chan struct{})
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Cooldown: time.Minute}, Handle: func(context.Context, string) error {
		running <- struct{}{}
		<-finish
		return nil
	}})
	for _, c := range []struct {
		op     string
		others map[string]admit.Reason // while it runs
	}{
		{"pay", map[string]admit.Reason{"pay": admit.Busy, "cancel": admit.Busy}},
		{"cancel", map[string]admit.Reason{"pay": admit.Completed, "cancel": admit.Busy}},
	} {
		first := make(chan Result, 1)
		go func() { first <- call(t.Context(), c.op, "42") }()
		wait(t, "the handler to start", running)
		for op, want := range c.others {
			if result := call(t.Context(), op, "42"); result.Reason != want {
				t.Errorf("%s while %s runs: %+v, want %v", op, c.op, result, want)
			}
		}
		finish <- struct{}{}
		if result := <-first; !result.handled() {
			t.Errorf("the first %s got %+v, want a success", c.op, result)
		}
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
