package rpc

import (
	"context"

	"github.com/latchkit/latchkit/internal/admit"
)

// UnaryCall is a unary call in its framework.
type UnaryCall interface {
	// Handle runs the handler and returns its response message and error.
	Handle(ctx context.Context) (message any, err error)

	// Metadata returns what the handler added to the response's metadata, or false if that cannot be
	// replayed faithfully. It is called after Handle, and only if [Server.Replays].
	Metadata() (header, trailer Metadata, ok bool)
}

// ServeUnary runs the handler of call under the lock. The client receives the result that is not
// nil. If both are nil, it receives what the handler returned.
func (s *Server) ServeUnary(ctx context.Context, method string, req any, call UnaryCall) (*Response, *Error) {
	request := admit.Request{Operation: method, ClientDeadline: s.clientDeadline(ctx)}
	admission, rejection := s.enter(ctx, &s.guard, request, req)
	if rejection != nil {
		if response := decodeResponse(rejection.Stored); response != nil {
			return response, nil
		}
		return nil, newError(ctx, rejection)
	}
	if admission == nil {
		_, _ = call.Handle(ctx) // The adapter keeps the result.
		return nil, nil
	}
	if admission.IsKeyless() {
		_, _ = call.Handle(admission.Context())
		return nil, nil
	}
	defer admission.Release()

	message, err := call.Handle(admission.Context())

	report := s.report(ctx, message, err)
	report.Encode = func() []byte { return s.encodeResult(call, message, err) }
	if rejection := admission.Conclude(report); rejection != nil {
		return nil, newError(ctx, rejection)
	}
	return nil, nil
}

// encodeResult returns the stored form of a handler's result, or nil if it cannot be replayed.
func (s *Server) encodeResult(call UnaryCall, message any, err error) []byte {
	header, trailer, ok := call.Metadata()
	if !ok {
		return nil
	}

	response := Response{Header: header, Trailer: trailer}
	if err != nil {
		response.Status = s.framework.Status(err)
	} else {
		response.Message = asMessage(message)
	}

	if stored := response.encode(); len(stored) <= s.maxReplay {
		return stored
	}
	return nil
}
