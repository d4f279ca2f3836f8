package gocronlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/usercode"
)

const (
	// retryDelay is the time between an error of the election and the next attempt.
	retryDelay = time.Second

	// headStart lets a standby go first after this machine has lost the leadership.
	headStart = 100 * time.Millisecond

	// drainTimeout is how long a stopped leader keeps the key for runs whose end it cannot see. It is
	// longer than gocron's default stop timeout and Kubernetes' default grace period.
	drainTimeout = time.Minute
)

// ErrNotLeader is returned by an [Elector] while another machine is the leader, or none is.
var ErrNotLeader = errors.New("gocronlock: not the leader")

// Elector makes one machine the leader. The leader runs only the jobs that it has, so register the
// same jobs on every machine, and give each service its own key.
//
// An Elector can be passed to either of two options of gocron. They differ when the leader stops
// while a job is running:
//
//   - With [gocron.WithDistributedLocker], gocron reports the end of each run. The leader keeps the
//     key until its last run has returned, and no longer. Prefer this. A job with a locker of its own
//     ([gocron.WithDistributedJobLocker]) bypasses the Elector.
//   - With [gocron.WithDistributedElector], gocron reports nothing. A leader that has allowed a run
//     keeps the key until the engine is closed, but for at most a minute, and no machine starts jobs
//     meanwhile. Close the engine after the scheduler's Shutdown. A run that may go on for more than
//     a minute after the stop needs WithDistributedLocker, or it can overlap the next leader's.
//     [core.Locks.WaitIdle] counts that key as held, so it waits until its deadline.
type Elector struct {
	firstResult chan struct{} // closed when the first attempt has succeeded or failed
	firstOnce   sync.Once
	stopping    context.Context // the context of NewElector

	failures failureLog

	mu      sync.Mutex
	lease   context.Context // nil unless this machine is the leader
	lastErr error           // of the latest attempt, unless that found the key held

	// A run may outlast the lease under which it began.
	runs             int           // those that began with Lock and have not ended
	runsEnded        chan struct{} // closed while runs is 0
	hasUntrackedRuns bool          // IsLeader has allowed a run
}

var (
	_ gocron.Elector = (*Elector)(nil)
	_ gocron.Locker  = (*Elector)(nil)
)

// NewElector joins the election among all machines that use the same key. It takes part until ctx
// ends or the engine behind locks is closed, and starts no run after that.
//
// If the leader dies, another machine takes over within the TTL and one poll. Runs that were due in
// between are skipped. Errors such as stale credentials are retried every second, and logged once a
// minute with the default logger of log/slog. A leader that has lost its lease rejoins the election at
// once, even if runs are still going on.
//
// The options are those of [core.Lead]. The engine's default [core.WithMaxHold] does not apply. With
// one in opts, the leadership moves at each limit, and a DurationJob can be skipped or run twice.
// The default still applies to the locks that a job takes.
func NewElector(ctx context.Context, locks core.Locker, key string, opts ...core.Option) *Elector {
	e := &Elector{firstResult: make(chan struct{}), stopping: ctx, runsEnded: make(chan struct{})}
	close(e.runsEnded)
	opts = append([]core.Option{core.WithMaxHold(core.Forever)}, opts...)
	go e.run(locks, key, slices.Clip(opts))
	return e
}

// IsLeader implements [gocron.Elector]. It returns nil while this machine is the leader, and
// otherwise [ErrNotLeader], which also wraps the error of a failed election, such as
// [core.ErrDenied] or [core.ErrClosed].
//
// It waits for the first attempt of the election, so that a job that is due at the start is not
// skipped on every machine.
func (e *Elector) IsLeader(ctx context.Context) error {
	return e.admit(ctx, func() { e.hasUntrackedRuns = true })
}

// Lock implements [gocron.Locker]. It is like [Elector.IsLeader], but this machine does not give up
// the leadership before the returned lock is unlocked.
func (e *Elector) Lock(ctx context.Context, _ string) (gocron.Lock, error) {
	var lock gocron.Lock
	err := e.admit(ctx, func() {
		if e.runs++; e.runs == 1 {
			e.runsEnded = make(chan struct{})
		}
		lock = leaderLock(sync.OnceFunc(e.endRun))
	})
	return lock, err
}

func (e *Elector) endRun() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.runs--; e.runs == 0 {
		close(e.runsEnded)
	}
}

// A leaderLock is a run on the leader. Calling it ends the run.
type leaderLock func()

// Unlock implements [gocron.Lock].
func (endRun leaderLock) Unlock(context.Context) error {
	endRun()
	return nil
}

// admit calls register, under the mutex, if this machine may start a run.
func (e *Elector) admit(ctx context.Context, register func()) error {
	select {
	case <-e.firstResult:
	case <-ctx.Done():
	}

	e.mu.Lock()
	defer e.mu.Unlock()

	switch {
	case e.stopping.Err() != nil:
		return fmt.Errorf("%w: %w", ErrNotLeader, e.stopping.Err())
	case e.lastErr != nil:
		return fmt.Errorf("%w: %w", ErrNotLeader, e.lastErr)
	case e.lease == nil || e.lease.Err() != nil:
		return ErrNotLeader
	}

	register()
	return nil
}

var errLockerPanic = errors.New("the Locker panicked; the log has the stack trace")

// run takes part in the election until the Elector is stopped.
func (e *Elector) run(locks core.Locker, key string, opts []core.Option) {
	defer e.reportFirst()

	// An attempt waits for the key only when the previous one has found it held. So the first
	// result, and the end of an error, are known at once.
	var wait time.Duration
	for e.stopping.Err() == nil {
		err, guard := errLockerPanic, usercode.Guard{Logger: slog.Default()}
		guard.Call("Locker.Acquire", func() { err = e.campaign(locks, key, append(opts, core.WithWait(wait))) })

		var delay time.Duration
		switch {
		case e.stopping.Err() != nil:
			return
		case err == nil, errors.Is(err, core.ErrLost):
			wait, delay, err = core.Forever, headStart, nil
		case wait == 0 && errors.Is(err, core.ErrNotAcquired):
			wait, err = core.Forever, nil
		default:
			wait, delay = 0, retryDelay
		}

		e.recordResult(key, err)
		if isPermanent(err) {
			return
		}

		select {
		case <-time.After(delay):
		case <-e.stopping.Done():
		}
	}
}

// campaign acquires the key and leads for one term.
func (e *Elector) campaign(locks core.Locker, key string, opts []core.Option) error {
	// Stopping ends the wait for the key, but not the context of a lease: lead must still learn of
	// a loss, or of Close, while it drains.
	ctx, cancel := context.WithCancel(context.WithoutCancel(e.stopping))
	defer cancel()
	detach := context.AfterFunc(e.stopping, cancel)
	defer detach()

	return core.Do(ctx, locks, key, func(lease context.Context) error {
		detach()
		e.lead(lease)
		return nil
	}, opts...)
}

// lead admits runs until the lease ends or the Elector is stopped, and then waits for them
// unless the lease was lost.
func (e *Elector) lead(lease context.Context) {
	e.mu.Lock()
	e.lease, e.lastErr = lease, nil
	e.mu.Unlock()
	e.reportFirst()

	select {
	case <-lease.Done():
	case <-e.stopping.Done():
	}

	e.mu.Lock()
	e.lease = nil
	runsEnded, hasUntrackedRuns := e.runsEnded, e.hasUntrackedRuns
	e.mu.Unlock()

	// Without a stop this machine must lead again, so it waits only while it still has the key. That
	// is no time after a loss, and the rest of the TTL after WithMaxHold.
	var keyExpired <-chan time.Time
	if e.stopping.Err() == nil && !errors.Is(context.Cause(lease), core.ErrClosed) {
		held, _ := core.FromContext(lease)
		keyExpired = time.After(held.Remaining())
	}

	// Releasing now would let the next leader start a job that is still running here.
	select {
	case <-runsEnded:
	case <-keyExpired:
	}
	if !hasUntrackedRuns {
		return
	}

	// The wait has a limit because the program may live on without closing the engine, and no
	// machine would ever run a job again.
	select {
	case <-lease.Done():
	case <-time.After(drainTimeout):
	}
}

func (e *Elector) reportFirst() { e.firstOnce.Do(func() { close(e.firstResult) }) }

// recordResult stores the error of an attempt, and logs it.
func (e *Elector) recordResult(key string, err error) {
	e.mu.Lock()
	e.lastErr = err
	e.mu.Unlock()
	e.reportFirst()

	switch {
	case err == nil, errors.Is(err, core.ErrClosed):
	case isPermanent(err):
		logLine(slog.LevelError, "gocronlock: leader election has ended; this machine runs no jobs", "key", key, "error", err)
	default:
		e.failures.warn("gocronlock: leader election failed and is retried every second", key, err)
	}
}

// isPermanent reports whether no later attempt can succeed.
func isPermanent(err error) bool {
	permanent := []error{core.ErrClosed, core.ErrInvalidKey, core.ErrInvalidOption, core.ErrNoLocker}
	return !errors.Is(err, core.ErrUnavailable) &&
		slices.ContainsFunc(permanent, func(target error) bool { return errors.Is(err, target) })
}
