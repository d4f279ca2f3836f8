package grpclock

import (
	"context"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// framework describes grpc-go to the code that the RPC adapters share.
var framework = &rpc.Framework{
	Package: "grpclock",
	Method: func(ctx context.Context) string {
		method, _ := grpc.Method(ctx)
		return method
	},
	Metadata: func(ctx context.Context, name string) ([]string, error) {
		return metadata.ValueFromIncomingContext(ctx, name), nil
	},
	ClientDeadline: clientDeadline,
	Status:         statusOf,
}

// statusOf returns the status that grpc-go sends for a handler's error.
func statusOf(err error) *spb.Status {
	st, ok := status.FromError(err)
	if !ok {
		st = status.FromContextError(err)
	}
	return st.Proto()
}

// clientDeadline returns the deadline of ctx if it is the client's timeout. grpc-go puts that on the
// context of the transport stream, which interceptors cannot change. It then discards the timeout
// header, so a deadline that the server adds to that context counts as the client's too.
func clientDeadline(ctx context.Context) time.Time {
	deadline, hasDeadline := ctx.Deadline()
	timeout, hasTimeout := transportContext(ctx).Deadline()
	if hasDeadline && hasTimeout && deadline.Equal(timeout) {
		return deadline
	}
	return time.Time{}
}
