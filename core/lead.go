package core

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Pauses of Lead: after the backend could not serve, and after fn has failed. They double, up to a bound, and have
// jitter; a run that lasted longer than the greatest pause begins anew with the least.
const (
	leadPause    = 100 * time.Millisecond
	leadPauseMax = 10 * time.Second
	failPause    = time.Second
	failPauseMax = time.Minute
)

// Lead runs fn under the lock of key, in one of the processes that call it; the others stand by. When the one that leads
// dies, loses its lease or cannot reach the backend, another takes over within the TTL and one poll.
//
// fn's context ends before the lease can, so no other runs fn while it is alive; fn must return then, and does not run
// here again before it has. While a fallback stands in for the store, each process has a leader. Lead returns
//
//   - nil when fn has returned nil while its lease was held: the work is done. Others that stand by go on and run fn in
//     their turn. A nil that comes after the loss does not count, for fn may have stopped because of it.
//   - ctx's error when ctx has ended, joined with fn's last error if it has one.
//   - at once what no waiting would mend: ErrInvalidKey, ErrInvalidOption, ErrConflict, ErrDenied, ErrClosed,
//     ErrNoLocker.
//
// While the backend is away Lead goes on asking, as any waiter does, for as long as it takes. After an error
// of fn it gives the key back and stands by again, after a pause that grows from 1 s to 1 min when it fails each time;
// wrap fn to log its errors. A key that is kept after ReleaseAfter is waited for. A panic in fn passes through, and
// releases. opts are those of Acquire; WithWait has no effect.
func Lead(ctx context.Context, l Locker, key string, fn func(ctx context.Context) error, opts ...Option) error {
	opts = append(slices.Clip(opts), WithWait(Forever))
	var last error                     // of fn
	var refused, failing time.Duration // the latest pauses: after an Acquire that failed, and after fn has
	for {
		var began time.Time
		var own error // fn's
		led, lost := false, false
		err := Do(ctx, l, key, func(work context.Context) error {
			began, led = time.Now(), true
			own = fn(work)
			lost = work.Err() != nil && ctx.Err() == nil
			return own
		}, opts...)
		lost = lost || led && errors.Is(err, ErrLost) && !errors.Is(own, ErrLost) // as only the release has found
		var pause time.Duration
		switch {
		case lost:
			refused, pause = 0, leadPause // others may come first
		case led && err == nil:
			return nil
		case led:
			if time.Since(began) > failPauseMax {
				failing = 0
			}
			last, refused, failing = err, 0, min(max(2*failing, failPause), failPauseMax)
			pause = jitter(failing)
		case ctx.Err() != nil:
		case hopeless(err):
			return err
		default:
			refused = min(max(2*refused, leadPause), leadPauseMax)
			pause = jitter(refused)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			err := fmt.Errorf("latchkit: lead %q: %w", key, ctx.Err())
			if last != nil && !errors.Is(last, ctx.Err()) {
				err = errors.Join(err, last)
			}
			return err
		}
	}
}

// hopeless tells whether trying again would bring the same.
func hopeless(err error) bool {
	return !errors.Is(err, ErrUnavailable) && isAny(err, ErrInvalidKey, ErrInvalidOption, ErrConflict, ErrDenied, ErrClosed, ErrNoLocker)
}

// jitter keeps those who stand by from coming all at once.
func jitter(pause time.Duration) time.Duration { return pause/2 + rand.N(pause/2+1) }
