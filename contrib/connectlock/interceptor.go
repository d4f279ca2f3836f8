package connectlock

import (
	"context"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// NewInterceptor returns an interceptor that holds the lock for each call's key while its handler
// runs. It locks unary calls and streams, and does nothing on a client. It panics if key is nil.
//
// By default a client that leaves cancels the handler's context, as it does without a lock; see
// [WithDetached].
func NewInterceptor(key KeyFunc, opts ...Option) connect.Interceptor {
	return serverInterceptor{framework.NewServer("NewInterceptor", key, newSettings(opts))}
}

type serverInterceptor struct{ server *rpc.Server }

func (i serverInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		spec := req.Spec()
		if spec.IsClient {
			return next(ctx, req)
		}

		ctx = importOwners(ctx, i.server, spec.Procedure, req.Header())
		if !i.server.Locks(spec.Procedure) {
			return next(ctx, req)
		}

		ctx = withCall(ctx, spec, req.Peer(), req.Header())
		call := &unaryCall{server: i.server, handler: next, req: req}
		stored, rejection := i.server.ServeUnary(ctx, spec.Procedure, req.Any(), call)
		switch {
		case stored != nil:
			return replay(stored)
		case rejection != nil:
			return nil, reject(rejection)
		default:
			return call.resp, call.err
		}
	}
}

func (i serverInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		spec := conn.Spec()
		ctx = importOwners(ctx, i.server, spec.Procedure, conn.RequestHeader())
		if !i.server.Locks(spec.Procedure) {
			return next(ctx, conn)
		}

		ctx = withCall(ctx, spec, conn.Peer(), conn.RequestHeader())
		return i.server.ServeStream(ctx, spec.Procedure, streamConn{conn}, func(lock *rpc.Stream) error {
			return next(lock.Context(), &lockedConn{conn, lock})
		})
	}
}

func (serverInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// streamConn implements [rpc.StreamConn].
type streamConn struct{ conn connect.StreamingHandlerConn }

func (c streamConn) RecvMsg(m any) error       { return c.conn.Receive(m) }
func (c streamConn) SendMsg(m any) error       { return c.conn.Send(m) }
func (streamConn) Reject(e *rpc.Error) error   { return reject(e) }
func (streamConn) Interrupted(err error) error { return asConnectError(err) }

// lockedConn is the stream that the handler sees.
type lockedConn struct {
	connect.StreamingHandlerConn
	lock *rpc.Stream
}

func (c *lockedConn) Receive(m any) error { return c.lock.RecvMsg(m) }
func (c *lockedConn) Send(m any) error    { return c.lock.SendMsg(m) }
