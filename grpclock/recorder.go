package grpclock

import (
	"context"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// nativeTransport is what grpc-go's own transport stream offers beyond its interface.
type nativeTransport interface {
	Header() (metadata.MD, error)
	Trailer() metadata.MD
}

// transportContext returns the context that grpc-go created for the call, before any interceptor
// changed it. Outside of a grpc-go server it returns a context that never ends.
func transportContext(ctx context.Context) context.Context {
	if t, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ Context() context.Context }); ok {
		return t.Context()
	}
	return context.Background()
}

// metadataRecorder finds out which metadata a handler sets, so that it can be replayed. It also keeps
// those calls from failing after the client has left. Otherwise a handler that has done its work
// would return an error, and the retry would repeat the work.
//
// While the client is connected, the handler must see grpc-go's own transport stream, because
// grpc.SetSendCompressor accepts no other. Its metadata is then read back from that stream. After
// the client has left, and on any other transport, the recorder stands in for the stream.
type metadataRecorder struct {
	grpc.ServerTransportStream // nil if the call has no transport

	ctx    context.Context // see transportContext
	native nativeTransport // nil on other transports

	// next receives the calls that the recorder stands in for. It is the transport stream if that is
	// not native, and otherwise the recorder of an outer lock, if there is one. The native stream
	// must not receive them, or they would be counted twice.
	next grpc.ServerTransportStream

	// The metadata that outer interceptors had set in native.
	outerHeader, outerTrailer metadata.MD

	// exposed is set once the handler has obtained native. Only then is native read back: an outer
	// interceptor that has given up on the handler may be writing to it, and grpc-go offers no lock.
	exposed atomic.Bool

	// The handler's metadata that cannot be read back from native.
	mu              sync.Mutex
	header, trailer metadata.MD
}

func newMetadataRecorder(ctx context.Context) *metadataRecorder {
	r := &metadataRecorder{ServerTransportStream: grpc.ServerTransportStreamFromContext(ctx), ctx: transportContext(ctx)}
	r.next = r.ServerTransportStream

	if native, ok := r.ServerTransportStream.(nativeTransport); ok {
		r.native = native
		r.next, _ = ctx.Value(recorderKey{}).(grpc.ServerTransportStream)
		r.outerHeader, _ = native.Header() // Never fails on a server.
		r.outerTrailer = native.Trailer()
	}
	return r
}

// install returns the context for the handler.
func (r *metadataRecorder) install(ctx context.Context) context.Context {
	return &recorderContext{ctx, r}
}

type recorderKey struct{}

type recorderContext struct {
	context.Context
	recorder *metadataRecorder
}

// Value recognizes the transport stream by its type, because grpc-go does not export its key.
func (c *recorderContext) Value(key any) any {
	if key == (recorderKey{}) {
		return c.recorder
	}

	value := c.Context.Value(key)
	if _, isTransport := value.(grpc.ServerTransportStream); !isTransport {
		return value
	}
	if c.recorder.standsIn() {
		return c.recorder
	}
	c.recorder.exposed.Store(true)
	return value
}

func (r *metadataRecorder) standsIn() bool {
	return r.ServerTransportStream != nil && (r.native == nil || r.clientLeft())
}

func (r *metadataRecorder) clientLeft() bool { return r.ctx.Err() != nil }

// Context lets an inner lock find the transport's context behind the recorder.
func (r *metadataRecorder) Context() context.Context { return r.ctx }

func (r *metadataRecorder) SetHeader(md metadata.MD) error {
	return r.record(&r.header, md, grpc.ServerTransportStream.SetHeader)
}

func (r *metadataRecorder) SendHeader(md metadata.MD) error {
	return r.record(&r.header, md, grpc.ServerTransportStream.SendHeader)
}

func (r *metadataRecorder) SetTrailer(md metadata.MD) error {
	return r.record(&r.trailer, md, grpc.ServerTransportStream.SetTrailer)
}

// record passes md on with set, and adds it to recorded.
func (r *metadataRecorder) record(recorded *metadata.MD, md metadata.MD, set func(grpc.ServerTransportStream, metadata.MD) error) error {
	if r.next != nil {
		if err := set(r.next, md); err != nil && !r.clientLeft() {
			return err
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	*recorded = metadata.Join(*recorded, md)
	return nil
}

// added returns the metadata that the handler has set, or false if it cannot be determined.
func (r *metadataRecorder) added() (header, trailer metadata.MD, ok bool) {
	headerOK, trailerOK := true, true
	if r.native != nil && r.exposed.Load() {
		all, _ := r.native.Header()
		header, headerOK = rpc.Added(r.outerHeader, all)
		trailer, trailerOK = rpc.Added(r.outerTrailer, r.native.Trailer())
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	return metadata.Join(header, r.header), metadata.Join(trailer, r.trailer), headerOK && trailerOK
}
