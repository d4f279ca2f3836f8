package admit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/stack"
)

// Admission is a request that was admitted, from Enter to Leave.
type Admission struct {
	guard  *Guard
	outer  context.Context // the request's
	ctx    context.Context
	leases [2]*core.Lease     // on the first and the second of Guard.keys; nil where no lock was needed
	end    context.CancelFunc // of a context that outlives the caller; nil when ctx does not
}

// Context is the one to handle the request under: that of the resource's lease, or the request's where no lock was needed.
func (v *Admission) Context() context.Context { return v.ctx }

// detach has the admission last when its caller goes, but not beyond the request's own deadline. Until stay is called it ends with
// the request, for nobody is to wait for a lock in his name; stay returns false when he has gone before. Afterwards it ends
// when a lock further out is lost while he is there.
func (v *Admission) detach() (stay func() bool) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(v.outer))
	v.ctx, v.end = ctx, func() { cancel(nil) }
	if deadline, ok := v.outer.Deadline(); ok {
		v.ctx, v.end = context.WithDeadline(ctx, deadline)
	}
	var admitted atomic.Bool
	context.AfterFunc(v.outer, func() {
		if cause := context.Cause(v.outer); !admitted.Load() || isLoss(cause) {
			cancel(cause)
		}
	})
	return func() bool {
		admitted.Store(true) // before the look at outer: if that has not ended yet, its end finds admitted set
		return v.outer.Err() == nil
	}
}

func (v *Admission) take(i int, key, fingerprint string) error {
	if err := checkKey(key); err != nil { // with the operation, which may be the caller's path
		return err
	}
	g := v.guard
	locker := g.Locker
	if locker == nil {
		locker = core.Default()
	}
	if locker == nil {
		return core.ErrNoLocker
	}
	opts := g.Acquire[:len(g.Acquire):len(g.Acquire)] // who appends, copies: the next request has the same
	if fingerprint != "" {
		opts = append(opts, core.WithFingerprint(fingerprint))
	}
	lease, err := locker.Acquire(v.ctx, key, opts...)
	if busy := (*core.NotAcquiredError)(nil); g.RefuseDegraded && errors.As(err, &busy) && !busy.Completed && busy.Err == nil && isAway(locker) {
		return errDegraded // who has it may be another request that is refused just now
	}
	if err != nil || lease == nil {
		return err
	}
	v.leases[i] = lease
	v.ctx = lease.Context()
	if g.RefuseDegraded && lease.Degraded() {
		return errDegraded
	}
	return nil
}

// isAway tells whether a fallback stands in for the store, or for a node of it.
func isAway(locker core.Locker) bool {
	l, ok := locker.(interface{ Breakers() []core.Breaker })
	return ok && slices.ContainsFunc(l.Breakers(), func(b core.Breaker) bool { return b.State != "closed" })
}

var errDegraded = fmt.Errorf("%w: a lock without its store is refused here", core.ErrUnavailable)

// Lost is the Rejection on a handler that ended with err because a lease had ended under it: the answer is then "come again". It
// is nil for any other error.
func (v *Admission) Lost(err error) *Rejection {
	if err = Loss(v.ctx, err); err == nil {
		return nil
	}
	return v.guard.tell(v.outer, &Rejection{Reason: LeaseLost, Err: err})
}

// Loss returns err, with what has ended ctx, if a handler returns it under ctx because a lease has ended: its own, or one that it
// has taken by hand. Otherwise it returns nil.
func Loss(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(err, context.Canceled) && isLoss(cause) {
		return fmt.Errorf("%w: %w", cause, err)
	}
	if isLoss(err) {
		return err
	}
	return nil
}

func isLoss(err error) bool { return isAny(err, core.ErrLost, core.ErrMaxHold, core.ErrClosed) }

// patience is how long an answer waits until it is stored for those who ask again.
const patience = 100 * time.Millisecond

// Leave ends the admission. After a success the first key is kept, for the Cooldown or with the answer; a nil answer is one that
// cannot be given again. All else is free.
//
// It works when the caller has gone. What can go wrong here concerns the keys only: the handler has run, and its answer stands.
func (v *Admission) Leave(success bool, answer []byte) {
	if v.end != nil {
		defer v.end()
	}
	if !success || v.guard.Replay == 0 {
		v.leave(success, nil, v.guard.Cooldown)
		return
	}
	if answer == nil || len(answer) > core.MaxResult {
		answer = []byte{} // what is not nil is kept also when the lease was lost
	}
	left := make(chan struct{})
	stack.Go(func() { // a tenth of a request's time, so the others do without
		defer close(left)
		v.leave(true, answer, v.guard.Replay)
	})
	select {
	case <-left:
	case <-time.After(patience): // the engine goes on by itself
	}
}

func (v *Admission) leave(success bool, answer []byte, keep time.Duration) {
	for i := len(v.leases) - 1; i >= 0; i-- { // who waits for the first needs the others next
		if i == 0 && success && keep > 0 {
			_ = v.leases[i].Complete(v.outer, answer, keep)
			return
		}
		if err := v.leases[i].Release(v.outer); errors.Is(err, core.ErrLost) {
			success = false // somebody else may have been at work meanwhile
		}
	}
}
