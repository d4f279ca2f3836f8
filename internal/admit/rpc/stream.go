package rpc

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/latchkit/latchkit/internal/admit"
)

// StreamConn is a server's stream in its framework.
type StreamConn interface {
	// RecvMsg receives the next message into m. It returns io.EOF after the last one.
	RecvMsg(m any) error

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
	server *Server
	conn   StreamConn
	method string
	parts  []source // the parts of the key that are read from messages

	outer  context.Context // the stream's own context
	parent context.Context // the parent of the lease's context
	cancel context.CancelCauseFunc

	// Only the receiving goroutine uses these.
	entered    bool
	lockedKeys []string // the keys of parts in the first message

	mu        sync.Mutex
	ctx       context.Context // parent, and then the lease's context
	admission *admit.Admission
	stopWatch func() bool
	rejection error
	closed    bool // the handler has returned
}

// ServeStream runs handler under the lock and returns the error that ends the stream.
func (s *Server) ServeStream(ctx context.Context, method string, conn StreamConn, handler func(*Stream) error) error {
	stream := &Stream{server: s, conn: conn, method: method, parts: s.key.messageParts(method), outer: ctx}
	stream.parent, stream.cancel = context.WithCancelCause(ctx)
	stream.ctx = stream.parent

	var success bool // If the handler panics, this stays false and the key is freed.
	defer func() { stream.close(success) }()

	if len(stream.parts) == 0 {
		if err := stream.enter(nil); err != nil {
			return err
		}
	}

	success, err := stream.finish(handler(stream))
	return err
}

// Context returns the handler's context, which is the lease's once the stream is locked.
func (s *Stream) Context() context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ctx
}

// Rejection returns the stream's rejection, or nil. After a rejection the adapter must send nothing,
// because the client would take it for the response.
func (s *Stream) Rejection() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rejection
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
	case errors.Is(err, io.EOF) && !s.entered:
		s.entered = true
		return s.rejectKey(admit.Missing("the stream's first message"))
	default:
		return err
	}
}

// enter acquires the lock. req is nil if the key needs no message.
func (s *Stream) enter(req any) error {
	s.entered = true
	admission, rejection := s.server.enter(s.parent, &s.server.streamGuard, s.method, req)
	if rejection != nil {
		return s.reject(rejection)
	}
	if admission == nil {
		return nil
	}

	if !s.adopt(admission) {
		admission.Leave(false, nil)
		return s.conn.Interrupted(context.Canceled)
	}

	for _, part := range s.parts {
		key, _, _ := part.read(s.parent, s.method, req) // The whole key was just read without error.
		s.lockedKeys = append(s.lockedKeys, key)
	}
	return nil
}

// adopt makes admission the stream's. It returns false if the handler has returned in the meantime,
// in which case close will not release it.
func (s *Stream) adopt(admission *admit.Admission) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}

	// The handler may have taken its context before the first message. End that one with the lease.
	s.admission, s.ctx = admission, admission.Context()
	s.stopWatch = context.AfterFunc(s.ctx, func() { s.cancel(context.Cause(admission.Context())) })
	return true
}

// checkLaterMessage returns an error if the handler must not see req, because the lease has ended or
// req names another key. A message may omit the key or any part of it.
func (s *Stream) checkLaterMessage(req any) error {
	// The handler may have been blocked in RecvMsg since before the lease ended.
	if err := s.Context().Err(); err != nil {
		return s.conn.Interrupted(err)
	}

	for i, locked := range s.lockedKeys {
		key, _, err := s.parts[i].read(s.parent, s.method, req)
		if isAbsent(err) {
			continue
		}
		if err != nil || key != locked {
			return s.rejectKey(admit.Invalid("a later message of the stream has an invalid key, or another key than the first", err))
		}
	}
	return nil
}

func isAbsent(err error) bool {
	var keyErr *admit.KeyError
	return errors.As(err, &keyErr) && keyErr.Absent
}

func (s *Stream) rejectKey(err error) error {
	return s.reject(s.server.streamGuard.RefuseKey(s.parent, err))
}

// reject records the stream's rejection and returns it.
func (s *Stream) reject(rejection *admit.Rejection) error {
	err := s.conn.Reject(newError(s.parent, rejection))

	s.mu.Lock()
	s.rejection = err
	s.mu.Unlock()

	// The handler may be waiting on its context while another goroutine receives.
	s.cancel(err)
	return err
}

// finish evaluates the handler's error. A rejection replaces it, even if the handler ignored that.
func (s *Stream) finish(handlerErr error) (success bool, err error) {
	s.mu.Lock()
	rejection, admission := s.rejection, s.admission
	s.mu.Unlock()

	if rejection != nil {
		return false, rejection
	}
	if admission == nil || isRejection(handlerErr) {
		return false, handlerErr
	}
	if lost := admission.Lost(s.server.asContextError(handlerErr)); lost != nil {
		return false, s.conn.Reject(newError(s.outer, lost))
	}
	return s.server.succeeded(s.outer, nil, handlerErr), handlerErr
}

// close releases the lock after the handler has returned or panicked.
func (s *Stream) close(success bool) {
	s.mu.Lock()
	s.closed = true
	admission, stopWatch := s.admission, s.stopWatch
	s.mu.Unlock()

	if admission != nil {
		stopWatch()
		admission.Leave(success, nil)
	}

	// A receiving goroutine that the handler left behind may still be waiting for the lock.
	s.cancel(nil)
}
