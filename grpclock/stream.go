package grpclock

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// StreamServerInterceptor holds the lock for each stream's key until its handler returns. If the key
// is in the metadata, it locks before the handler runs. Otherwise it locks when the handler receives
// the first message. See "Streams" in the package documentation. It panics if key is nil.
func StreamServerInterceptor(key KeyFunc, opts ...Option) grpc.StreamServerInterceptor {
	server := framework.NewServer("StreamServerInterceptor", key, newSettings(opts))

	return func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		method := rpc.FullMethod(info.FullMethod)
		if !server.Locks(method) {
			// The handler may still lock with the core API, and needs the owner tokens for that.
			outer := ss.Context()
			if ctx := importOwners(outer, server, method); ctx != outer {
				ss = &streamWithContext{ss, ctx}
			}
			return handler(srv, ss)
		}

		ctx := importOwners(latestValues{ss.Context(), ss}, server, method)
		return server.ServeStream(ctx, method, streamConn{ss}, func(lock *rpc.Stream) error {
			return handler(srv, &lockedStream{ss, lock})
		})
	}
}

// latestValues is a stream's context with the values that the stream has now. An outer lock adds its
// lease only at the first message.
type latestValues struct {
	context.Context
	stream grpc.ServerStream
}

func (c latestValues) Value(key any) any { return c.stream.Context().Value(key) }

type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *streamWithContext) Context() context.Context { return s.ctx }

// streamConn implements [rpc.StreamConn].
type streamConn struct{ grpc.ServerStream }

func (c streamConn) Reject(e *rpc.Error) error { return reject(e, c.SetTrailer) }

func (streamConn) Interrupted(err error) error { return status.FromContextError(err).Err() }

// lockedStream is the stream that the handler sees.
type lockedStream struct {
	grpc.ServerStream
	lock *rpc.Stream
}

func (s *lockedStream) Context() context.Context { return s.lock.Context() }

func (s *lockedStream) RecvMsg(m any) error { return s.lock.RecvMsg(m) }

func (s *lockedStream) SendMsg(m any) error {
	if err := s.lock.Rejection(); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// SendHeader sends nothing after a rejection, because a client retries only a call that was answered
// with trailers alone.
func (s *lockedStream) SendHeader(md metadata.MD) error {
	if err := s.lock.Rejection(); err != nil {
		return err
	}
	return s.ServerStream.SendHeader(md)
}
