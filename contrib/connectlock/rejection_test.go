package connectlock_test

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
)

func TestRejection_HidesCauseFromClient(t *testing.T) {
	t.Parallel()
	busy := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, &core.NotAcquiredError{Key: "secret-key"}
	})
	outer := connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			resp, err := next(ctx, req)
			if !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("an outer interceptor got %v, want ErrNotAcquired", err)
			}
			return resp, err
		}
	})
	s := startShop(t)
	s.handleUnary(methodPay, succeed, outer, connectlock.NewInterceptor(byOrder, connectlock.WithLocker(busy)))

	_, err := s.client(methodPay).CallUnary(t.Context(), newRequest("42"))
	var got *connect.Error
	if !errors.As(err, &got) || got.Message() != "another request for this resource is being handled" {
		t.Fatalf("the client got %v, want a connect.Error that says only that another request for this resource is being handled", err)
	}
	if pushback, _ := strconv.Atoi(got.Meta().Get("Grpc-Retry-Pushback-Ms")); pushback < 1000 || pushback > 1500 {
		t.Errorf("pushback is %d, want 1000 to 1500", pushback)
	}
}
