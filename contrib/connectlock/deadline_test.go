package connectlock_test

import (
	"context"
	"testing"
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
