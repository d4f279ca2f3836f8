package grpclock

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// UnaryServerInterceptor holds the lock for each call's key while its handler runs. It panics if key
// is nil.
//
// By default a client that leaves cancels the handler's context, as it does without a lock; see
// [WithDetached].
func UnaryServerInterceptor(key KeyFunc, opts ...Option) grpc.UnaryServerInterceptor {
	server := framework.NewServer("UnaryServerInterceptor", key, newSettings(opts))

	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		method := rpc.FullMethod(info.FullMethod)
		ctx = importOwners(ctx, server, method)
		if !server.Locks(method) {
			return handler(ctx, req)
		}

		call := &unaryCall{ctx: ctx, server: server, handler: handler, req: req}
		stored, rejection := server.ServeUnary(ctx, method, req, call)
		switch {
		case stored != nil:
			return replay(ctx, stored)
		case rejection != nil:
			// SetTrailer fails only if there is no client to receive the trailer.
			return nil, reject(rejection, func(md metadata.MD) { _ = grpc.SetTrailer(ctx, md) })
		default:
			return call.resp, call.err
		}
	}
}

// unaryCall implements [rpc.UnaryCall].
type unaryCall struct {
	ctx     context.Context // the call's context outside of the lock
	server  *rpc.Server
	handler grpc.UnaryHandler
	req     any

	recorder *metadataRecorder // nil unless the server outlives its clients
	resp     any
	err      error

	replyHeader      ReplyHeader // nil unless responses are stored and the context has one
	outerReplyHeader metadata.MD // its values before the handler ran
}

func (c *unaryCall) Handle(ctx context.Context) (any, error) {
	if c.server.OutlivesClient() {
		ctx, c.recorder = recordMetadata(ctx)
	}
	if c.server.Replays() {
		c.replyHeader = replyHeaderOf(ctx)
		c.outerReplyHeader = copyReplyHeader(c.replyHeader)
	}

	c.resp, c.err = c.handler(ctx, c.req)
	return c.resp, c.err
}

func (c *unaryCall) Metadata() (header, trailer rpc.Metadata, ok bool) {
	header, trailer = c.recorder.recorded()
	if c.replyHeader == nil {
		return header, trailer, true
	}

	added, ok := rpc.Added(c.outerReplyHeader, copyReplyHeader(c.replyHeader))
	ok = ok && decodeReplyHeader(c.ctx, added)
	return metadata.Join(header, added), trailer, ok
}

// replay returns a stored response as the result of the call.
func replay(ctx context.Context, stored *rpc.Response) (any, error) {
	// SetHeader and SetTrailer fail only if there is no gRPC client to receive the metadata.
	if header := replyHeaderOf(ctx); header != nil {
		addReplyHeader(ctx, header, stored.Header)
	} else {
		_ = grpc.SetHeader(ctx, stored.Header)
	}
	_ = grpc.SetTrailer(ctx, stored.Trailer)

	if stored.Status != nil {
		return nil, status.ErrorProto(stored.Status)
	}
	return stored.Message, nil
}
