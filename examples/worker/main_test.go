package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// The workers are child processes of the test binary.
func TestMain(m *testing.M) {
	demo.Child(runWorker)
	leakcheck.Main(m)
}

func TestRun_EmbeddedRedis(t *testing.T) { checkRun(t, "") }

func TestRun_RealRedis(t *testing.T) { checkRun(t, redistest.Start(t).Addr()) }

func checkRun(t *testing.T, addr string) {
	t.Parallel()
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, addr, run); err != nil {
		t.Fatalf("the example failed: %v\n%s", err, out.String())
	}
	t.Log("\n" + out.String())
	for line, want := range map[string]int{
		"202 Accepted\n": 1,
		"409 Conflict\n": 1,
		"resumed the lock, and shipped the order\n":                                      1,
		"found the token used, waited for the lock, and saw that the order is shipped\n": 2,
	} {
		if got := strings.Count(out.String(), line); got != want {
			t.Errorf("%q appears %d times, want %d", line, got, want)
		}
	}
}

func TestShop_QueueFails(t *testing.T) {
	locks, err := core.New(core.Local())
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close(t.Context())
	shop := newShop(locks, func(context.Context, []byte) error { return errors.New("the queue is down") })

	// The second request would get 409 if the first had left the order locked.
	for range 2 {
		response := httptest.NewRecorder()
		shop.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/orders/42/ship", nil))
		if response.Code != http.StatusServiceUnavailable {
			t.Errorf("status %d", response.Code)
		}
	}
}

func TestWorker_OtherPrefix(t *testing.T) {
	addr := redistest.Start(t).Addr()
	message, err := requestShipment(t.Context(), io.Discard, addr, "shop:")
	if err != nil {
		t.Fatal(err)
	}

	var out bytes.Buffer
	if err := runWorker(t.Context(), &out, []string{addr, "worker:", message}); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("got %v and the output %q, want ErrInvalidOption", err, &out)
	}
}
