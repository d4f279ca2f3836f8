package connectlock

import (
	"context"
	"net/http"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

var ownerHeader = http.CanonicalHeaderKey(rpc.OwnerMetadata)

// NewClientInterceptor returns an interceptor that lets the server share the locks held by the
// context of each call. For a stream, those are the locks held when it is opened.
//
// Both ends need the same [WithOwnerSecret]. Without it, nothing is sent. Other options are ignored,
// and on a handler the interceptor does nothing.
func NewClientInterceptor(opts ...Option) connect.Interceptor {
	return &clientInterceptor{newSettings(opts)}
}

type clientInterceptor struct{ settings rpc.Settings }

func (i *clientInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if spec := req.Spec(); spec.IsClient {
			i.exportOwners(ctx, spec.Procedure, req.Header())
		}
		return next(ctx, req)
	}
}

func (i *clientInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		conn := next(ctx, spec)
		i.exportOwners(ctx, spec.Procedure, conn.RequestHeader())
		return conn
	}
}

func (*clientInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

// exportOwners sets the owner tokens of ctx in header. It replaces those of an earlier call, because
// a connect.Request can be sent again, also after the lock was released.
func (i *clientInterceptor) exportOwners(ctx context.Context, procedure string, header http.Header) {
	delete(header, ownerHeader)
	if tokens := i.settings.ExportOwners(ctx, procedure); len(tokens) > 0 {
		header[ownerHeader] = tokens
	}
}

// importOwners moves the owner tokens of an incoming call from its header into its context.
func importOwners(ctx context.Context, server *rpc.Server, procedure string, header http.Header) context.Context {
	ctx, consumed := server.ImportOwners(ctx, procedure, header[ownerHeader])
	if consumed {
		delete(header, ownerHeader)
	}
	return ctx
}
