package admit

import (
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core"
)

// Guard stands before a handler. Its fields are set once, before the first Enter; it is then safe for concurrent use.
type Guard struct {
	// Locker to lock with. Nil: core.Default() at the time of the request.
	Locker core.Locker
	// Acquire are the options of each Acquire.
	Acquire []core.Option
	// PerRoute locks one operation on the resource instead of the resource.
	PerRoute bool
	// Cooldown is for how long repetitions of an operation that has succeeded are turned away. 0: not at all.
	Cooldown time.Duration
	// Replay is for how long the answer of a success is kept for those who ask again. 0: not at all.
	Replay time.Duration
	// Detached lets the handler work on when its caller has gone.
	Detached bool
	// RetryAfter is what a caller is told to wait when the key is busy or the backend away. 0: 1 s.
	RetryAfter time.Duration
	// RefuseDegraded turns callers away when the lock could only be had without its store.
	RefuseDegraded bool
}

// Request is what a Guard has to know of a request.
type Request struct {
	Key string
	// Operation is what is done to what Key names, such as "POST /orders/:order/pay".
	Operation string
	// Fingerprint tells the requests under one Key apart. Only Replay needs it.
	Fingerprint string
}

// Enter takes what the request needs. A nil Rejection means admitted; then Leave must follow, also when the handler panics.
func (g *Guard) Enter(ctx context.Context, r Request) (*Admission, *Rejection) {
	if err := checkKey(r.Key); err != nil {
		return nil, g.Refuse(ctx, err)
	}
	v := &Admission{guard: g, outer: ctx, ctx: ctx}
	stay := func() bool { return true }
	if g.Detached || g.Replay > 0 {
		stay = v.detach()
	}
	first, second := g.keys(r)
	err := v.take(0, first, r.Fingerprint)
	if err == nil && second != "" {
		err = v.take(1, second, "")
	}
	if err != nil {
		v.Leave(false, nil)
		if deadline, ok := ctx.Deadline(); ok { // a detached admission has a timer of its own, which may be the first to ring
			var cancel func()
			ctx, cancel = context.WithDeadline(ctx, deadline)
			defer cancel()
		}
		return nil, g.refuse(ctx, r, err)
	}
	if !stay() {
		v.Leave(false, nil)
		return nil, g.Refuse(ctx, ctx.Err())
	}
	return v, nil
}

// keys are what a request takes, in this order: one or two. The first remembers its success.
//
// The lock is the resource's, the memory is the operation's: after a payment no other payment of the order may run, but a
// cancellation may. Who asks for the memory first is told "completed" also while that cancellation runs.
func (g *Guard) keys(r Request) (first, second string) {
	switch {
	case g.PerRoute:
		return WithoutBraces(r.Operation) + " " + r.Key, ""
	case g.Remembers():
		return WithoutBraces(r.Operation) + " " + r.Key, r.Key
	}
	return r.Key, ""
}

// Remembers tells whether the Guard remembers operations, and so has to know them.
func (g *Guard) Remembers() bool { return g.Cooldown > 0 && g.Replay == 0 }

// Refuse is the Rejection on an error of Acquire, with the advice when to come again. An error of the programmer or of the
// set-up is logged here.
func (g *Guard) Refuse(ctx context.Context, err error) *Rejection {
	return g.refuse(ctx, Request{}, err)
}

// RefuseKey is the Rejection on a request whose key could not be read. What a key function returns is the caller's mistake, unless ctx
// has ended, or a KeyError says otherwise.
func (g *Guard) RefuseKey(ctx context.Context, err error) *Rejection {
	var key *KeyError
	if !errors.As(err, &key) && ended(ctx, err) == nil {
		err = &KeyError{Reason: BadKey, Text: "the request carries no usable key", Cause: err}
	}
	return g.Refuse(ctx, err)
}

func (g *Guard) refuse(ctx context.Context, r Request, err error) *Rejection {
	v := classify(ctx, err)
	if g.Replay > 0 {
		v.compare(r.Fingerprint)
	}
	return g.tell(ctx, v)
}

// tell adds to a Rejection when to come again. A holder's TTL only bounds the advice, for a lease of 30 s says nothing about a
// handler of 200 ms; what is left of a cooldown, or of a quarantine, is exact. Where answers are kept there is none on what
// is completed: it would be done a second time.
func (g *Guard) tell(ctx context.Context, v *Rejection) *Rejection {
	usual := g.RetryAfter
	if usual <= 0 {
		usual = time.Second
	}
	switch {
	case v.Reason == Completed && g.Replay > 0:
		v.RetryAfter = 0
	case v.Reason == Busy && v.RetryAfter > 0:
		v.RetryAfter = min(v.RetryAfter, usual)
	case v.RetryAfter <= 0 && v.Reason.passing():
		v.RetryAfter = usual
	}
	v.log(ctx)
	return v
}
