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
//
// By default a client that leaves cancels the handler's context, as it does without a lock; see
// [WithDetached].
func StreamServerInterceptor(key KeyFunc, opts ...Option) grpc.StreamServerInterceptor {
	server := framework.NewServer("StreamServerInterceptor", key, newSettings(opts))

	return func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		method := rpc.FullMethod(info.FullMethod)
		ctx := importOwners(ss.Context(), server, method)
		if !server.Locks(method) {
			// The handler may still lock with the core API, and needs the owner tokens for that.
			if len(metadata.ValueFromIncomingContext(ss.Context(), rpc.OwnerMetadata)) > 0 {
				ss = &streamWithContext{ss, ctx}
			}
			return handler(srv, ss)
		}

		stream := &lockedStream{ServerStream: ss}
		if server.OutlivesClient() {
			ctx, stream.recorder = recordMetadata(ctx)
		}
		return server.ServeStream(ctx, method, streamConn{ss}, func(lock *rpc.Stream) error {
			stream.lock = lock
			return handler(srv, stream)
		})
	}
}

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
	lock     *rpc.Stream
	recorder *metadataRecorder // nil unless the server outlives its clients
}

func (s *lockedStream) Context() context.Context { return s.lock.Context() }

func (s *lockedStream) RecvMsg(m any) error { return s.lock.RecvMsg(m) }

func (s *lockedStream) SendMsg(m any) error { return s.lock.SendMsg(m) }

func (s *lockedStream) SetHeader(md metadata.MD) error {
	return s.unlessClientLeft(s.ServerStream.SetHeader(md))
}

// SendHeader sends nothing after a rejection, because a client retries only a call that ended with
// trailers alone.
func (s *lockedStream) SendHeader(md metadata.MD) error {
	if err := s.lock.Rejection(); err != nil {
		return err
	}
	return s.unlessClientLeft(s.ServerStream.SendHeader(md))
}

// unlessClientLeft drops the error of setting metadata that a client no longer reads. See
// [metadataRecorder].
func (s *lockedStream) unlessClientLeft(err error) error {
	if s.recorder != nil && s.recorder.clientLeft() {
		return nil
	}
	return err
}
