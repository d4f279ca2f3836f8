package grpclock

import (
	"context"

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
	Status: func(err error) *spb.Status { return status.Convert(err).Proto() },
}
