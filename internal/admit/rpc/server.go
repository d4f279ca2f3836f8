package rpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"

	"github.com/latchkit/latchkit/internal/admit"
)

// Server locks the calls of one server interceptor. It is safe for concurrent use.
type Server struct {
	Settings

	framework *Framework
	key       source
	tokenLog  tokenLog

	// streamGuard replaces Settings.guard for streams. They cannot be replayed, so it has a
	// cooldown instead.
	streamGuard admit.Guard
}

// NewServer returns a Server. It panics if key is nil, naming the adapter's function.
func (f *Framework) NewServer(function string, key KeyFunc, settings Settings) *Server {
	s := &Server{Settings: settings, framework: f, key: f.sourceOf(function, key)}
	nameLocks(&s.guard, s.key)

	s.streamGuard = s.guard
	s.streamGuard.ForStreams = true
	if s.Replays() {
		g, keep := &s.streamGuard, s.guard.Replay
		g.Replay, g.Cooldown, g.SubmissionKeep, g.Detached = 0, keep, keep, true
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

// Replays reports whether the responses of unary calls are stored.
func (s *Server) Replays() bool { return s.guard.Replay > 0 }

// OutlivesClient reports whether a handler's result still matters after its client has left.
func (s *Server) OutlivesClient() bool { return s.guard.Detaches() || s.guard.HasCooldown() }

// clientDeadline returns the deadline of ctx that a detached handler ignores, or the zero time.
func (s *Server) clientDeadline(ctx context.Context) time.Time {
	if !s.guard.Detaches() {
		return time.Time{}
	}
	return s.framework.ClientDeadline(ctx)
}

// enter completes request from the call and acquires its key. If both results are nil, the call
// needs no lock.
func (s *Server) enter(ctx context.Context, guard *admit.Guard, request admit.Request, req any) (*admit.Admission, *admit.Rejection) {
	method := request.Operation

	var err error
	request.Key, _, err = s.key.read(ctx, method, req)
	if errors.Is(err, errNotLocked) {
		return nil, nil
	}
	if errors.Is(err, admit.ErrNoKey) {
		return guard.Pass(ctx), nil
	}
	if err == nil && guard.Replay > 0 {
		request.Fingerprint, err = s.fingerprint(ctx, method, req)
	}
	if err != nil {
		return nil, guard.RefuseKey(ctx, err)
	}

	admission, rejection := guard.Enter(ctx, request)
	if rejection != nil && rejection.Reason == admit.Busy {
		s.logUnreadTokens(ctx, method)
	}
	return admission, rejection
}

// report describes a handler's result for [admit.Admission.Conclude].
func (s *Server) report(ctx context.Context, resp any, err error) admit.Report {
	report := admit.Report{Reply: admit.OKReply, Accepted: true}
	if err != nil {
		report = admit.Report{Reply: admit.NoReply, Err: s.asContextError(err), InnerRejection: isRejection(err)}
	}

	if s.isSuccess != nil && !report.InnerRejection {
		report.Accepted = s.isSuccess(ctx, resp, err)
	}
	return report
}

// asContextError makes a CANCELLED or DEADLINE_EXCEEDED status match the error of package context. A
// handler returns one if it converts its context's error, or passes on the error of a call that it
// made with that context.
func (s *Server) asContextError(err error) error {
	switch code.Code(s.framework.Status(err).GetCode()) {
	case code.Code_CANCELLED:
		return fmt.Errorf("%w: %w", context.Canceled, err)
	case code.Code_DEADLINE_EXCEEDED:
		return fmt.Errorf("%w: %w", context.DeadlineExceeded, err)
	default:
		return err
	}
}
