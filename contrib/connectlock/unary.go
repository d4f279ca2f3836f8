package connectlock

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// unaryCall implements [rpc.UnaryCall].
type unaryCall struct {
	server  *rpc.Server
	handler connect.UnaryFunc
	req     connect.AnyRequest

	watcher *callInfoWatcher // nil unless responses are stored
	resp    connect.AnyResponse
	err     error
}

func (c *unaryCall) Handle(ctx context.Context) (any, error) {
	if c.server.Replays() {
		c.watcher = &callInfoWatcher{Context: ctx, procedure: c.req.Spec().Procedure}
		ctx = c.watcher
	}

	c.resp, c.err = c.handler(ctx, c.req)
	if c.err != nil || c.resp == nil {
		// After an error, older versions of connect return a nil pointer in a non-nil interface.
		return nil, c.err
	}
	return c.resp.Any(), nil
}

func (c *unaryCall) Metadata() (header, trailer rpc.Metadata, ok bool) {
	// "Not modified" is a response to one client's cache, and cannot be rebuilt from a status.
	infoHeader, infoTrailer, ok := c.watcher.added()
	if !ok || connect.IsNotModifiedError(c.err) {
		return nil, nil, false
	}

	var resultHeader, resultTrailer http.Header
	switch {
	case c.err == nil && c.resp != nil:
		resultHeader, resultTrailer = c.resp.Header(), c.resp.Trailer()
	case c.err != nil && !connect.IsWireError(c.err):
		// connect does not pass on the metadata of an error that came from another server.
		resultTrailer = errorMeta(c.err)
	}

	header, headerOK := toMetadata(infoHeader, resultHeader)
	trailer, trailerOK := toMetadata(infoTrailer, resultTrailer)
	return header, trailer, headerOK && trailerOK
}

// errorMeta returns the metadata of err. It works on a copy, because Meta initializes a field and a
// handler may return the same error from concurrent calls.
func errorMeta(err error) http.Header {
	clone := *asConnectError(err)
	return clone.Meta()
}

// replay returns a stored response as the result of the call.
func replay(stored *rpc.Response) (connect.AnyResponse, error) {
	if stored.Status != nil {
		err := newError(stored.Status, errors.New(stored.Status.Message))
		addMetadata(err.Meta(), stored.Header)
		addMetadata(err.Meta(), stored.Trailer)
		return nil, err
	}

	resp := replayedResponse{connect.NewResponse(&struct{}{}), stored.Message}
	addMetadata(resp.Header(), stored.Header)
	addMetadata(resp.Trailer(), stored.Trailer)
	return resp, nil
}

// replayedResponse is a response whose message type is known only at run time. connect.AnyResponse
// has an unexported method, so it can be implemented only by embedding.
type replayedResponse struct {
	connect.AnyResponse
	message any
}

func (r replayedResponse) Any() any { return r.message }

// callInfo is the part of connect.CallInfo that a handler sets metadata with. Newer versions of
// connect put one into the handler's context.
type callInfo interface {
	Spec() connect.Spec
	ResponseHeader() http.Header
	ResponseTrailer() http.Header
}

// callInfoWatcher is a handler's context that notices when the handler looks up its callInfo. The
// oldest supported version of connect has no function for that lookup, so this package cannot call it.
type callInfoWatcher struct {
	context.Context
	procedure string

	mu                        sync.Mutex
	info                      callInfo    // nil until the first lookup
	outerHeader, outerTrailer http.Header // what outer interceptors had set by then
}

func (w *callInfoWatcher) Value(key any) any {
	value := w.Context.Value(key)
	info, ok := value.(callInfo)
	if !ok || info.Spec().IsClient || info.Spec().Procedure != w.procedure {
		return value
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.info == nil {
		w.info, w.outerHeader, w.outerTrailer = info, info.ResponseHeader().Clone(), info.ResponseTrailer().Clone()
	}
	return value
}

// added returns what the handler has added to its callInfo. It returns false if the handler has
// changed what an outer interceptor had set.
func (w *callInfoWatcher) added() (header, trailer http.Header, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.info == nil {
		return nil, nil, true
	}

	header, headerOK := rpc.Added(w.outerHeader, w.info.ResponseHeader())
	trailer, trailerOK := rpc.Added(w.outerTrailer, w.info.ResponseTrailer())
	return header, trailer, headerOK && trailerOK
}
