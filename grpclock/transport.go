package grpclock

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// detachedContext is the context of a handler that keeps running after its client has left. Setting
// metadata must not fail then, or the handler would fail and the retry would repeat its work.
type detachedContext struct {
	context.Context
	call context.Context
}

// Value replaces the transport stream only after the client has left, because
// grpc.SetSendCompressor accepts no other than grpc-go's own.
func (d detachedContext) Value(key any) any {
	value := d.Context.Value(key)
	if transport, ok := value.(grpc.ServerTransportStream); ok && d.call.Err() != nil {
		return closedTransport{transport}
	}
	return value
}

// closedTransport ignores the errors of a transport stream whose client has left.
type closedTransport struct{ grpc.ServerTransportStream }

func (t closedTransport) SetHeader(md metadata.MD) error {
	_ = t.ServerTransportStream.SetHeader(md)
	return nil
}

func (t closedTransport) SendHeader(md metadata.MD) error {
	_ = t.ServerTransportStream.SendHeader(md)
	return nil
}

func (t closedTransport) SetTrailer(md metadata.MD) error {
	_ = t.ServerTransportStream.SetTrailer(md)
	return nil
}
