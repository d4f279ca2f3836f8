package connectlock_test

import (
	"context"
	"testing"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
)

// BenchmarkUnary measures the overhead of the interceptor with a no-op locker.
func BenchmarkUnary(b *testing.B) {
	noop := connectlock.WithLocker(core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, nil }))
	resp := newResponse("paid")
	bare := connect.UnaryFunc(func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return resp, nil })

	for _, c := range []struct {
		name string
		call connect.UnaryFunc
	}{
		{"bare", bare},
		{"field", connectlock.NewInterceptor(byOrder, noop).WrapUnary(bare)},
		{"header", connectlock.NewInterceptor(connectlock.Header("Idempotency-Key"), noop).WrapUnary(bare)},
	} {
		b.Run(c.name, func(b *testing.B) {
			req := newRequest("42")
			req.Header().Set("Idempotency-Key", "42")
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.call(context.Background(), req); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
