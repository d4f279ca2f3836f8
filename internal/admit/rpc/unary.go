package rpc

import "context"

// UnaryCall is a unary call in its framework.
type UnaryCall interface {
	// Handle runs the handler and returns its response message and error.
	Handle(ctx context.Context, detached bool) (message any, err error)
}

// ServeUnary runs the handler of call under the lock. The client receives the result that is not
// nil. If both are nil, it receives what the handler returned.
func (s *Server) ServeUnary(ctx context.Context, method string, req any, call UnaryCall) (*Response, *Error) {
	admission, rejection := s.enter(ctx, &s.guard, method, req)
	if rejection != nil {
		if response := decodeResponse(rejection.Stored); response != nil {
			return response, nil
		}
		return nil, newError(ctx, rejection)
	}
	if admission == nil {
		_, _ = call.Handle(ctx, false) // The adapter keeps the result.
		return nil, nil
	}

	// If the handler panics, these keep their zero values and the key is freed.
	var success bool
	var stored []byte
	defer func() { admission.Leave(success, stored) }()

	message, err := call.Handle(admission.Context(), s.guard.Replay > 0)
	if isRejection(err) {
		return nil, nil
	}
	if lost := admission.Lost(s.asContextError(err)); lost != nil {
		return nil, newError(ctx, lost)
	}

	success = s.succeeded(ctx, message, err)
	if success && s.guard.Replay > 0 {
		stored = s.encodeResult(message, err)
	}
	return nil, nil
}

// encodeResult returns the stored form of a handler's result, or nil if it cannot be replayed.
func (s *Server) encodeResult(message any, err error) []byte {
	response := Response{Message: asMessage(message)}
	if err != nil {
		response = Response{Status: s.framework.Status(err)}
	}

	if stored := response.encode(); len(stored) <= s.maxReplay {
		return stored
	}
	return nil
}
