package grpclock

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// UnaryClientInterceptor lets the server share the locks held by the context of each call. Both
// ends need the same [WithOwnerSecret]. Without it, nothing is sent. Other options are ignored.
func UnaryClientInterceptor(opts ...Option) grpc.UnaryClientInterceptor {
	settings := newSettings(opts)
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoker grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		return invoker(exportOwners(ctx, &settings, method), method, req, reply, cc, opts...)
	}
}

// StreamClientInterceptor is [UnaryClientInterceptor] for streams. It shares the locks that are held
// when the stream is opened.
func StreamClientInterceptor(opts ...Option) grpc.StreamClientInterceptor {
	settings := newSettings(opts)
	return func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, streamer grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		return streamer(exportOwners(ctx, &settings, method), desc, cc, method, opts...)
	}
}

// exportOwners adds the owner tokens of ctx to its outgoing metadata.
func exportOwners(ctx context.Context, settings *rpc.Settings, method string) context.Context {
	for _, token := range settings.ExportOwners(ctx, method) {
		ctx = metadata.AppendToOutgoingContext(ctx, rpc.OwnerMetadata, token)
	}
	return ctx
}

// importOwners moves the owner tokens of an incoming call from its metadata into its context.
func importOwners(ctx context.Context, server *rpc.Server, method string) context.Context {
	tokens := metadata.ValueFromIncomingContext(ctx, rpc.OwnerMetadata)
	ctx, consumed := server.ImportOwners(ctx, method, tokens)
	if !consumed {
		return ctx
	}

	md, _ := metadata.FromIncomingContext(ctx) // Returns a copy.
	delete(md, rpc.OwnerMetadata)
	return metadata.NewIncomingContext(ctx, md)
}
