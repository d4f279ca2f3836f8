package grpclock

import (
	"context"
	"errors"
	"io"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/internal/admit"
)

// lockedStream is a stream that takes its lock at the first message, or before the handler. The handler may receive
// in one goroutine, send in another, and return while both still run.
type lockedStream struct {
	grpc.ServerStream
	door    *door
	method  string
	parent  context.Context         // the lease's parent; ends with the lease too, for a handler that took it early
	end     context.CancelCauseFunc // of parent
	parts   []source                // those of the key that messages give
	asked   bool                    // enter was called; of the receiving goroutine only
	locked  []string                // parts as the first message gave them; of the receiving goroutine only
	success bool                    // the handler's answer starts the cooldown; of the handler's goroutine only

	mu        sync.Mutex
	ctx       context.Context // the handler's
	admission *admit.Admission
	unwatch   func() bool
	refusal   error
	left      bool
}

func newLockedStream(d *door, ss grpc.ServerStream, method string) *lockedStream {
	s := &lockedStream{ServerStream: ss, door: d, method: method, parts: d.key.inMessage(method)}
	s.parent, s.end = context.WithCancelCause(d.owners.receive(current{ss.Context(), ss}, method))
	s.ctx = s.parent
	return s
}

// current is a stream's context with the values that it has by now: a lock further out has its lease with the first message.
type current struct {
	context.Context
	stream grpc.ServerStream
}

func (c current) Value(key any) any { return c.stream.Context().Value(key) }

// Context is the lease's once there is one.
func (s *lockedStream) Context() context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ctx
}

// RecvMsg locks at the first message, before the handler sees it. One that comes after the lease has ended is not the
// handler's any more: it may have waited for it all the time, and know of nothing.
func (s *lockedStream) RecvMsg(m any) error {
	if err := s.refused(); err != nil {
		return err
	}
	err := s.ServerStream.RecvMsg(m)
	if s.asked {
		if ended := s.Context().Err(); err == nil && ended != nil {
			return status.FromContextError(ended).Err()
		}
		if err == nil {
			err = s.compare(m)
		}
		return err
	}
	switch {
	case err == nil:
		return s.enter(m)
	case errors.Is(err, io.EOF):
		s.asked = true
		return s.settle(nil, s.door.guard.RefuseKey(s.parent, admit.Missing("the stream's first message")))
	}
	return err // the call has broken off; the handler has nothing to work on
}

// SendMsg sends nothing after a refusal, for the client would take what it gets first as the answer.
func (s *lockedStream) SendMsg(m any) error {
	if err := s.refused(); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

// SendHeader sends nothing after a refusal: a client retries only a call that was answered by trailers alone.
func (s *lockedStream) SendHeader(md metadata.MD) error {
	if err := s.refused(); err != nil {
		return err
	}
	return s.ServerStream.SendHeader(md)
}

func (s *lockedStream) refused() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refusal
}

// enter takes the lock. req is nil when the key needs no message.
func (s *lockedStream) enter(req any) error {
	s.asked = true
	admission, rejection := s.door.enter(s.parent, s.method, req)
	if admission != nil {
		for _, part := range s.parts {
			key, _, _ := part.read(s.parent, s.method, req)
			s.locked = append(s.locked, key)
		}
	}
	return s.settle(admission, rejection)
}

// compare refuses a later message that gives another key, or a part of one: the handler would work on what is not locked.
// Most give none.
func (s *lockedStream) compare(req any) error {
	for i, locked := range s.locked {
		key, _, err := s.parts[i].read(s.parent, s.method, req)
		var why *admit.KeyError
		if silent := errors.As(err, &why) && why.Absent; !silent && (err != nil || key != locked) {
			other := &admit.KeyError{Reason: admit.BadKey, Text: "a later message of the stream has another key than the first, or an unusable one", Cause: err}
			return s.settle(nil, s.door.guard.RefuseKey(s.parent, other))
		}
	}
	return nil
}

// settle makes the admission or the refusal the stream's.
func (s *lockedStream) settle(admission *admit.Admission, rejection *admit.Rejection) error {
	if rejection != nil {
		err := refuse(s.parent, rejection, s.SetTrailer)
		defer s.end(err) // the handler may wait for that, and leave receiving to a goroutine
		s.mu.Lock()
		defer s.mu.Unlock()
		s.refusal = err
		return err
	}
	if admission == nil || s.keep(admission) {
		return nil
	}
	admission.Leave(false, nil)
	return status.FromContextError(context.Canceled).Err()
}

// keep makes the admission the stream's. False: the handler has returned meanwhile, and nobody else would end it.
func (s *lockedStream) keep(admission *admit.Admission) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.left {
		s.admission, s.ctx = admission, admission.Context()
		s.unwatch = context.AfterFunc(s.ctx, func() { s.end(context.Cause(admission.Context())) })
	}
	return !s.left
}

// answer is the call's error: the refusal whatever the handler made of it, or what the handler returned.
func (s *lockedStream) answer(err error) error {
	s.mu.Lock()
	refusal, admission := s.refusal, s.admission
	s.mu.Unlock()
	switch {
	case refusal != nil:
		return refusal
	case admission == nil, isRefusal(err):
		return err
	}
	outer := s.ServerStream.Context() // parent has ended when the lease was lost
	if lost := admission.Lost(cancelled(err)); lost != nil {
		return refuse(outer, lost, s.SetTrailer)
	}
	s.success = s.door.succeeded(outer, nil, err)
	return err
}

// leave ends the admission when the handler has returned or panicked.
func (s *lockedStream) leave() {
	s.mu.Lock()
	s.left = true
	admission, unwatch := s.admission, s.unwatch
	s.mu.Unlock()
	if admission != nil {
		unwatch()
		admission.Leave(s.success, nil)
	}
	s.end(nil) // ends a wait for the lock in a receiving goroutine that the handler has left behind
}
