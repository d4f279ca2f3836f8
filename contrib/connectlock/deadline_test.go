package connectlock_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestWithDetached_Deadlines(t *testing.T) {
	t.Parallel()
	locker := connectlock.WithLocker(locktest.New(t))
	detached := connectlock.NewInterceptor(byOrder, locker, connectlock.WithDetached())
	attached := connectlock.NewInterceptor(byOrder, locker)
	timeout := serverTimeout(time.Minute)
	type chain = []connect.Interceptor

	for name, c := range map[string]struct {
		server        chain
		clientTimeout time.Duration
		hasDeadline   bool
	}{
		"only the client's":            {chain{detached}, time.Hour, false},
		"two locks, only the client's": {chain{attached, detached}, time.Hour, false},
		"only the server's":            {chain{timeout, detached}, 0, true},
		"outside, with the client's":   {chain{timeout, detached}, time.Hour, false},
		"inside, with the client's":    {chain{detached, timeout}, time.Hour, true},
		"between, before the client's": {chain{attached, timeout, detached}, time.Hour, true},
		"between, after the client's":  {chain{detached, timeout, detached}, 30 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := startShop(t)
			s.handleUnary(methodPay, func(ctx context.Context, req *request) (*response, error) {
				if _, ok := ctx.Deadline(); ok != c.hasDeadline {
					t.Errorf("%s: the handler has a deadline: %v, want %v", req.Peer().Protocol, ok, c.hasDeadline)
				}
				return newResponse(""), nil
			}, c.server...)

			ctx, cancel := serverTimeout(c.clientTimeout).apply(t.Context())
			defer cancel()
			for _, protocol := range protocols {
				if _, err := s.client(methodPay, protocol).CallUnary(ctx, newRequest("42")); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// slowBody is a request body that arrives after a delay.
type slowBody struct {
	io.Reader
	delay time.Duration
}

func (b *slowBody) Read(p []byte) (int, error) {
	time.Sleep(b.delay)
	b.delay = 0
	return b.Reader.Read(p)
}

// The client's timeout must not end the handler, however much of it the upload has used.
func TestWithReplay_SlowUploadRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		charges := 0
		handler := connect.NewUnaryHandler(methodPay, func(ctx context.Context, _ *request) (*response, error) {
			charges++
			time.Sleep(2 * time.Second)
			return newResponse("paid"), ctx.Err()
		}, connect.WithInterceptors(newReplayingLock(t)))

		var recorder *httptest.ResponseRecorder
		for _, delay := range []time.Duration{9 * time.Second, 0} {
			r := httptest.NewRequest(http.MethodPost, methodPay, &slowBody{strings.NewReader(`"42"`), delay})
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Connect-Timeout-Ms", "10000")
			recorder = httptest.NewRecorder()
			handler.ServeHTTP(recorder, r)
		}

		if body := recorder.Body.String(); charges != 1 || body != `"paid"` {
			t.Errorf("the retry got %s after %d charges", body, charges)
		}
	})
}
