package grpclock

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// metadataRecorder is the transport stream that a handler sees. It records the metadata that the
// handler and inner interceptors set, so that it can be replayed. It never reads the real stream's
// metadata, because an outer interceptor that has given up on the handler may be writing to it.
//
// It also keeps those calls from failing after the client has left. Otherwise a handler that has done
// its work would return an error, and the retry would repeat the work.
type metadataRecorder struct {
	grpc.ServerTransportStream // nil if the call has no transport

	ctx context.Context // see transportContext

	mu              sync.Mutex
	header, trailer metadata.MD
}

// nativeRecorder is a recorder with the other methods of the stream that it replaces.
type nativeRecorder struct {
	*metadataRecorder
	nativeStream
}

// recordMetadata returns the context for the handler, and the recorder of its metadata.
func recordMetadata(ctx context.Context) (context.Context, *metadataRecorder) {
	stream := grpc.ServerTransportStreamFromContext(ctx)
	r := &metadataRecorder{ServerTransportStream: stream, ctx: transportContext(ctx)}

	switch stream := stream.(type) {
	case nil:
		return ctx, r
	case nativeStream:
		return withTransportStream(ctx, &nativeRecorder{r, stream}), r
	default:
		return withTransportStream(ctx, r), r
	}
}

func (r *metadataRecorder) clientLeft() bool { return r.ctx.Err() != nil }

// Context lets an inner lock find the transport's context behind the recorder.
func (r *metadataRecorder) Context() context.Context { return r.ctx }

func (r *metadataRecorder) SetHeader(md metadata.MD) error {
	return r.record(&r.header, md, r.ServerTransportStream.SetHeader)
}

func (r *metadataRecorder) SendHeader(md metadata.MD) error {
	return r.record(&r.header, md, r.ServerTransportStream.SendHeader)
}

func (r *metadataRecorder) SetTrailer(md metadata.MD) error {
	return r.record(&r.trailer, md, r.ServerTransportStream.SetTrailer)
}

// record passes md on to set, and adds it to recorded.
func (r *metadataRecorder) record(recorded *metadata.MD, md metadata.MD, set func(metadata.MD) error) error {
	if err := set(md); err != nil && !r.clientLeft() {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	*recorded = metadata.Join(*recorded, md)
	return nil
}

// recorded returns the metadata that has been set so far. Later calls do not modify it.
func (r *metadataRecorder) recorded() (header, trailer metadata.MD) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.header, r.trailer
}
