// Package shop tests the code in the documentation. It compiles only with the blocks that
// TestShop_Behaves adds to it.
package shop

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

func init() { gin.SetMode(gin.TestMode) }

// The names that the pages use without declaring them. Tests set them, so they do not run in parallel.
var (
	locks pods
	work  func(ctx context.Context) error
)

var errWork = errors.New("the work failed")

// pods are the engines of two processes. A call goes to the first, unless its context is from onPod.
type pods [2]*core.Locks

type podKey struct{}

func onPod(ctx context.Context, pod int) context.Context {
	return context.WithValue(ctx, podKey{}, pod)
}

func (p pods) engine(ctx context.Context) *core.Locks {
	pod, _ := ctx.Value(podKey{}).(int)
	return p[pod]
}

func (p pods) Acquire(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
	return p.engine(ctx).Acquire(ctx, key, opts...)
}

func (p pods) Resume(ctx context.Context, token string) (*core.Lease, error) {
	return p.engine(ctx).Resume(ctx, token)
}

// startPods calls usePods with two new engines.
func startPods(t *testing.T, backend core.Backend) {
	t.Helper()
	var engines pods
	for i := range engines {
		engine, err := core.New(backend, core.WithPrefix("shop:lock:"))
		wantError(t, err, nil)
		engines[i] = engine
	}
	usePods(t, engines)
}

// usePods sets locks and the default Locker. The test fails if it leaves a lease unreleased.
func usePods(t *testing.T, engines pods) {
	t.Helper()
	locks = engines
	for _, engine := range engines {
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			wantError(t, engine.Close(ctx), nil)
		})
	}

	core.SetDefault(locks)
	t.Cleanup(func() { core.SetDefault(nil) })
}

// countWork sets work to a function that takes d and returns results in turn, and then nil.
func countWork(d time.Duration, results ...error) *atomic.Int32 {
	runs := new(atomic.Int32)
	work = func(ctx context.Context) error {
		run := int(runs.Add(1))
		time.Sleep(d)
		if run <= len(results) {
			return results[run-1]
		}
		return ctx.Err()
	}
	return runs
}

// hold acquires key in the second pod.
func hold(t *testing.T, key string) (release func()) {
	t.Helper()
	lease, err := locks[1].Acquire(t.Context(), key)
	wantError(t, err, nil)
	return func() { wantError(t, lease.Release(t.Context()), nil) }
}

func isHeld(t *testing.T, key string) bool {
	t.Helper()
	info, err := locks[1].Inspect(t.Context(), key)
	wantError(t, err, nil)
	return info.Held
}

var userHeader = ginlock.Named("user", ginlock.Header("User"))

// send posts a form. header alternates names and values.
func send(ctx context.Context, h http.Handler, path, form string, header ...string) *httptest.ResponseRecorder {
	req := httptest.NewRequestWithContext(ctx, http.MethodPost, path, strings.NewReader(form))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}

	resp := httptest.NewRecorder()
	h.ServeHTTP(resp, req)
	return resp
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
