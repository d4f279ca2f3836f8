package adaptertest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
)

// Adapter is an adapter in front of a service with two operations, "pay" and "cancel". Both lock
// the key "order:" plus the order's ID.
type Adapter struct {
	// Serve starts the service, which ends with the test, and returns how to call it.
	Serve func(t *testing.T, s Service) Call
	// Locks returns the locks to use; nil means locktest.New.
	Locks func(t *testing.T) *core.Locks
	// Lose takes the key from its holder, which must notice within the TTL; nil means ForceRelease.
	Lose func(ctx context.Context, locks *core.Locks, key string) error
	// Streams is set if responses cannot be replayed.
	Streams bool
	// NoHandlerErrors is set if handlers cannot return an error. They react to the end of their context by writing
	// nothing.
	NoHandlerErrors bool
}

func (a Adapter) lose(ctx context.Context, locks *core.Locks, key string) error {
	if a.Lose == nil {
		return locks.ForceRelease(ctx, key)
	}
	return a.Lose(ctx, locks, key)
}

func (a Adapter) locks(t *testing.T) *core.Locks {
	t.Helper()
	if a.Locks == nil {
		return locktest.New(t)
	}
	return a.Locks(t)
}

// Service is the service behind an Adapter.
type Service struct {
	Options Options
	// Handle handles both operations. An error is a failure, and ErrFailed is one that the client
	// caused. The cancellation of ctx and the errors of core are returned unchanged.
	Handle func(ctx context.Context, op string) error
	// Deadline is a server-side timeout outside the adapter. 0 means none.
	Deadline time.Duration
	// InBubble is set if Serve is called in a synctest bubble. It must then use a [PipeListener].
	InBubble bool
}

// Options are those that every adapter has.
type Options struct {
	Locker               core.Locker
	Acquire              []core.Option
	Cooldown, RetryAfter time.Duration
	Replay               time.Duration
	MaxReplay            int // 0: the adapter's own
	PerRoute             bool
	RefuseDegraded       bool

	// Only the Adapter of a Contract obeys these.
	OptionalKey, FailOpen bool
}

// ErrFailed makes a handler fail through the client's fault.
var ErrFailed = errors.New("failed")

// Call calls an operation on an order. When ctx ends, the client disconnects.
type Call func(ctx context.Context, op, id string) Result

// Result is what the client gets.
type Result struct {
	// Reason is why the call was rejected; 0 if the handler ran.
	Reason admit.Reason
	// Failed is set if the handler ran and failed.
	Failed bool
	// Text is the body of a success. It differs for each run of the handler.
	Text string
	// Replayed is set if the adapter marked the response as replayed.
	Replayed bool
	// RetryAfter is the delay that the response advises.
	RetryAfter time.Duration
	// Err is set if there was no response.
	Err error
}

func (a Result) handled() bool { return a.Reason == 0 && !a.Failed && a.Err == nil }

// Contract is an Adapter that obeys Options.OptionalKey and Options.FailOpen, with its marks. A call
// with an empty ID has no key.
type Contract struct {
	Adapter
	// MarkFailed and MarkDone get the context that Service.Handle got.
	MarkFailed, MarkDone func(ctx context.Context)
}
