package rpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/protobuf/proto"

	"github.com/latchkit/latchkit/internal/admit"
)

// Server locks the calls of one server interceptor. It is safe for concurrent use.
type Server struct {
	Settings

	framework *Framework
	key       source

	// streamGuard replaces Settings.guard for streams. They cannot be replayed, so it has a
	// cooldown instead.
	streamGuard admit.Guard
}

// NewServer returns a Server. It panics if key is nil, naming the adapter's function.
func (f *Framework) NewServer(function string, key KeyFunc, settings Settings) *Server {
	s := &Server{Settings: settings, framework: f, key: f.sourceOf(function, key), streamGuard: settings.guard}
	if s.guard.Replay > 0 {
		s.streamGuard.Cooldown, s.streamGuard.Replay = s.guard.Replay, 0
	}
	return s
}

// Locks reports whether calls of method are to be passed to the Server.
func (s *Server) Locks(method string) bool {
	if s.methods == nil {
		return !isBuiltin(method)
	}
	return s.methods[method]
}

// enter acquires the key of a call. If both results are nil, the call needs no lock.
func (s *Server) enter(ctx context.Context, guard *admit.Guard, method string, req any) (*admit.Admission, *admit.Rejection) {
	key, _, err := s.key.read(ctx, method, req)
	if errors.Is(err, errNotLocked) {
		return nil, nil
	}
	if err != nil {
		return nil, guard.RefuseKey(ctx, err)
	}

	request := admit.Request{Key: key, Operation: method}
	if guard.Replay > 0 {
		if request.Fingerprint, err = messageFingerprint(method, req); err != nil {
			return nil, guard.RefuseKey(ctx, err)
		}
	}
	return guard.Enter(ctx, request)
}

// messageFingerprint returns a hash of the method and the request message.
func messageFingerprint(method string, req any) (string, error) {
	message := asMessage(req)
	if message == nil {
		return "", &admit.KeyError{Reason: admit.Misuse, Text: fmt.Sprintf("WithReplay: a %T is not a protobuf message", req)}
	}

	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	return admit.Fingerprint([]byte(method), data), err
}

// succeeded reports whether the handler's result means that the work must not be repeated.
func (s *Server) succeeded(ctx context.Context, resp any, err error) bool {
	if s.isSuccess == nil {
		return err == nil
	}
	return s.isSuccess(ctx, resp, err)
}

// asContextError makes a CANCELLED status match context.Canceled. A handler returns one if it
// converts its context's error, or passes on the error of a call that it made with that context.
func (s *Server) asContextError(err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	if code.Code(s.framework.Status(err).GetCode()) == code.Code_CANCELLED {
		return fmt.Errorf("%w: %w", context.Canceled, err)
	}
	return err
}
