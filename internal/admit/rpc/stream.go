package rpc

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"

	"github.com/latchkit/latchkit/internal/admit"
)

// StreamConn is a server's stream in its framework.
type StreamConn interface {
	// RecvMsg receives the next message into m. It returns io.EOF after the last one.
	RecvMsg(m any) error

	// SendMsg sends m.
	SendMsg(m any) error

	// Reject returns e as the framework's error, and arranges for its trailer to be sent.
	Reject(e *Error) error

	// Interrupted returns a context's error as the framework's error.
	Interrupted(err error) error
}

// Stream is the lock of one stream. If the key is in the metadata, it is acquired before the handler
// runs. Otherwise it is acquired when the handler receives the first message.
//
// A handler may receive in one goroutine, send in another, and return while both still run.
type Stream struct {
	server         *Server
	conn           StreamConn
	method         string
	parts          []source // the parts of the key that are read from messages
	clientDeadline time.Time

	outer        context.Context // the stream's own context
	parent       context.Context // outer, but also ended by a rejection and by close
	cancelParent context.CancelCauseFunc
	early        *streamContext // the handler's context; nil if the stream is locked before it runs

	// Only the receiving goroutine uses these.
	entered    bool
	isKeyless  bool     // an optional part of the key was absent from the first message
	lockedKeys []string // the keys of parts in the first message

	// These decide the outcome. The order in which they are set does not matter.
	sendAttempted  atomic.Bool
	broken         atomic.Bool // a send failed, or a receive was cut off and not because a lease ended
	messageRefused atomic.Bool // the framework or an outer interceptor refused a message from the client

	mu        sync.Mutex
	ctx       context.Context         // parent, and then a child of the admission's context
	cancel    context.CancelCauseFunc // ends ctx
	admission *admit.Admission
	rejection error
	closed    bool // the handler has returned
}

// ServeStream runs handler under the lock and returns the error that ends the stream.
func (s *Server) ServeStream(ctx context.Context, method string, conn StreamConn, handler func(*Stream) error) error {
	stream := &Stream{
		server:         s,
		conn:           conn,
		method:         method,
		parts:          s.key.messageParts(method),
		clientDeadline: s.clientDeadline(ctx),
		outer:          ctx,
	}
	stream.parent, stream.cancelParent = context.WithCancelCause(ctx)
	stream.ctx, stream.cancel = stream.parent, stream.cancelParent
	defer stream.close()

	if len(stream.parts) > 0 {
		var deadline time.Time
		if stream.clientDeadline.IsZero() {
			deadline, _ = ctx.Deadline()
		}
		stream.early = newStreamContext(stream.parent, deadline)
	} else if err := stream.enter(nil); err != nil {
		return err
	}

	return stream.conclude(handler(stream))
}

// Context returns the handler's context. Once the stream is locked, it has the lease and ends with
// it, even if it was obtained earlier.
func (s *Stream) Context() context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.admission == nil && s.early != nil {
		return s.early
	}
	return s.ctx
}

// Rejection returns the stream's rejection, or nil.
func (s *Stream) Rejection() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rejection
}

// SendMsg sends a message. After a rejection it sends nothing, because the client would take the
// message for the response.
func (s *Stream) SendMsg(m any) error {
	if err := s.Rejection(); err != nil {
		return err
	}

	s.sendAttempted.Store(true)
	err := s.conn.SendMsg(m)
	if err != nil {
		s.broken.Store(true)
	}
	return err
}

// RecvMsg receives a message, and returns an error instead if the lock does not cover it.
func (s *Stream) RecvMsg(m any) error {
	if err := s.Rejection(); err != nil {
		return err
	}

	err := s.conn.RecvMsg(m)
	switch {
	case err == nil && !s.entered:
		return s.enter(m)
	case err == nil:
		return s.checkLaterMessage(m)
	case !errors.Is(err, io.EOF):
		s.recordReceiveError(err)
		return err
	case !s.entered && s.lacksOptionalKey(noMessage{}):
		return cmp.Or(s.enter(noMessage{}), err)
	case !s.entered:
		s.entered = true
		return s.rejectKey(admit.Missing("the stream's first message"))
	default:
		return err
	}
}

// recordReceiveError records what a failed receive means for the outcome.
func (s *Stream) recordReceiveError(err error) {
	switch code.Code(s.server.framework.Status(err).GetCode()) {
	case code.Code_CANCELLED, code.Code_DEADLINE_EXCEEDED, code.Code_UNAVAILABLE:
		// An outer lock also fails a receive in this way when its lease has ended.
		if admit.Loss(s.outer, s.server.asContextError(err)) == nil {
			s.broken.Store(true)
		}
	default:
		// The message was too large, malformed or invalid. The client is told so and may correct it.
		s.messageRefused.Store(true)
	}
}

// enter acquires the lock. req is nil if the key needs no message.
func (s *Stream) enter(req any) error {
	s.entered = true
	request := admit.Request{Operation: s.method, ClientDeadline: s.clientDeadline}
	admission, rejection := s.server.enter(s.parent, &s.server.streamGuard, request, req)
	if rejection != nil {
		return s.reject(rejection)
	}
	if admission == nil {
		return nil
	}

	if !s.adopt(admission) {
		admission.Release()
		return s.conn.Interrupted(cmp.Or(s.parent.Err(), context.Canceled))
	}

	if s.isKeyless = admission.IsKeyless(); s.isKeyless {
		return nil
	}
	for _, part := range s.parts {
		key, _, _ := part.read(s.parent, s.method, req) // The whole key was just read without error.
		s.lockedKeys = append(s.lockedKeys, key)
	}
	return nil
}

// adopt makes admission the stream's. It returns false if the handler has returned or its context
// has ended in the meantime. The caller must then release admission.
func (s *Stream) adopt(admission *admit.Admission) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}

	// A detached admission does not end with parent, so a rejection needs this to end the handler.
	ctx, cancel := context.WithCancelCause(admission.Context())
	if s.early != nil && !s.early.follow(ctx) {
		cancel(nil)
		return false
	}

	s.admission, s.ctx, s.cancel = admission, ctx, cancel
	return true
}

// checkLaterMessage returns an error if the handler must not see req, because the lease has ended or
// req names another key. A message may omit the key or any part of it.
func (s *Stream) checkLaterMessage(req any) error {
	// The handler may have been blocked in RecvMsg since before the lease ended.
	ctx := s.Context()
	if err := ctx.Err(); err != nil {
		if admit.Loss(ctx, err) == nil {
			s.broken.Store(true)
		}
		return s.conn.Interrupted(err)
	}

	if s.isKeyless && len(s.parts) > 0 && !s.lacksOptionalKey(req) {
		return s.rejectKey(admit.Invalid("a later message of the stream has a key, but the first has none", nil))
	}

	for i, locked := range s.lockedKeys {
		key, _, err := s.parts[i].read(s.parent, s.method, req)
		if admit.IsAbsent(err) {
			continue
		}
		if err != nil || key != locked {
			invalid := admit.Invalid("a later message of the stream has an invalid key, or another key than the first", err)
			invalid.IsCustom = err != nil && !errors.As(err, new(*admit.KeyError))
			return s.rejectKey(invalid)
		}
	}
	return nil
}

func (s *Stream) rejectKey(err error) error {
	return s.reject(s.server.streamGuard.RefuseKey(s.parent, err))
}

// reject records the stream's rejection and returns it.
func (s *Stream) reject(rejection *admit.Rejection) error {
	e := newError(s.parent, rejection)
	if errors.Is(e.cause, io.EOF) {
		e.cause = withoutEOF{e.cause}
	}
	err := s.conn.Reject(e)

	s.mu.Lock()
	s.rejection = err
	cancel := s.cancel
	s.mu.Unlock()

	// The handler may be waiting on its context while another goroutine receives.
	cancel(err)
	return err
}

// withoutEOF matches everything that its error matches except io.EOF. A closed Redis connection must
// not look like the end of the stream to a handler, which would then continue without a lock.
type withoutEOF struct{ error }

func (e withoutEOF) Is(target error) bool { return target != io.EOF && errors.Is(e.error, target) }

func (e withoutEOF) As(target any) bool { return errors.As(e.error, target) }

// conclude decides the outcome and returns the stream's error. A rejection replaces handlerErr, even
// if the handler ignored the rejection.
func (s *Stream) conclude(handlerErr error) error {
	s.mu.Lock()
	rejection, admission := s.rejection, s.admission
	s.mu.Unlock()

	if rejection != nil {
		return rejection
	}
	if admission == nil || admission.IsKeyless() {
		return handlerErr
	}

	result := handlerErr
	if s.isPartialResponse(handlerErr) {
		result = nil
	}
	if rejection := admission.Conclude(s.server.report(s.outer, nil, result)); rejection != nil {
		return s.conn.Reject(newError(s.outer, rejection))
	}
	return handlerErr
}

// isPartialResponse reports whether the handler began its response and failed with err only because
// the stream was cut off. A handler that ends with "return stream.Send(receipt)" has done its work, and
// a retry must not repeat it.
func (s *Stream) isPartialResponse(err error) bool {
	if err == nil || !s.sendAttempted.Load() {
		return false
	}

	ctx := s.Context()
	err = s.server.asContextError(err)
	wasRejected := isRejection(err) || errors.Is(err, admit.ErrMismatch) || s.messageRefused.Load()
	if wasRejected || admit.Loss(ctx, err) != nil {
		return false
	}

	// Whether the handler learns that the client has left from a send, from a receive or from its
	// context is a race, so all three count alike. A detached context has its own timer, which may
	// fire before that of outer.
	isContextError := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	callEnded := s.outer.Err() != nil || ctx.Err() != nil
	return s.broken.Load() || isContextError && callEnded
}

// close releases the lock after the handler has returned or panicked.
func (s *Stream) close() {
	s.mu.Lock()
	s.closed = true
	admission, cancel := s.admission, s.cancel
	s.mu.Unlock()

	if admission != nil {
		admission.Release()
	}
	cancel(nil)

	// A receiving goroutine that the handler left behind may still be waiting for the lock.
	s.cancelParent(nil)
}
