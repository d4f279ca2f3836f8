package gocronlock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/latchkit/latchkit/core"
)

// Locker implements [gocron.Locker]. Pass it to [gocron.WithDistributedJobLocker] for the jobs of
// one interval, or to [gocron.WithDistributedLocker] if all jobs of the scheduler have that
// interval. The name of a job ([gocron.WithName]) is its key, so it must be unique.
type Locker struct {
	locks    core.Locker
	interval time.Duration
	options  []core.Option
	created  time.Time
	failures failureLog

	mu       sync.Mutex
	lastDue  map[string]time.Time // by job
	prunedAt time.Time
}

var _ gocron.Locker = (*Locker)(nil)

// NewLocker returns a Locker for jobs that run once per interval on all machines together. The
// parameter every is the interval of a DurationJob, or the shortest time between two runs of a
// CronJob.
//
// A run excludes other runs while it lasts, and until nine tenths of the interval after it was due.
// Machines whose schedules are out of phase therefore do not each run the job. A run that starts up
// to half an interval late does not delay the next one. A run that fails counts too, because gocron
// does not report the failure. With an irregular schedule, two runs can start as little as four
// tenths of the interval apart.
//
// A run keeps its key for nine tenths of the interval, so RunNow is usually skipped, and otherwise
// can replace the next run. After shortening the interval or moving a job to an earlier hour on all
// machines, release the key with [core.Locks.ForceRelease] or lockctl force while the job is not
// running.
//
// The options are those of [core.Locks.Acquire]. NewLocker panics if locks is nil or every is not
// between 1 s and 31 days.
func NewLocker(locks core.Locker, every time.Duration, opts ...core.Option) *Locker {
	if every < time.Second || every > core.MaxKeep {
		panic(fmt.Sprintf("gocronlock.NewLocker: every is %v: must be between 1s and %v", every, core.MaxKeep))
	}
	if locks == nil {
		panic("gocronlock.NewLocker: locks is nil")
	}
	return &Locker{locks: locks, interval: every, options: opts, created: time.Now(), lastDue: map[string]time.Time{}}
}

// Lock implements [gocron.Locker]. It returns an error, and gocron skips the run, if the job is
// running, has run in this interval, or the backend is unavailable. A failure of the backend, or a
// key that is kept for longer than the interval, is logged with the default logger of log/slog. A
// Locker logs at most once a minute, for all its jobs together.
func (l *Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	asked := time.Now()
	lateness := l.recordRun(job, asked)

	lease, err := l.locks.Acquire(ctx, job, l.options...)
	if err != nil {
		isExpected := errors.Is(err, core.ErrNotAcquired) || errors.Is(err, core.ErrClosed) || ctx.Err() != nil
		if !isExpected {
			l.failures.warn("gocronlock: a run is skipped, because no lock can be taken", job, err)
		}

		// The key is not released here, because during a rollout older instances still rely on it.
		var refusal *core.NotAcquiredError
		if errors.As(err, &refusal) && refusal.Completed && refusal.RetryAfter > l.interval {
			l.failures.warn("gocronlock: a run is skipped, because its key is kept for longer than the interval; "+
				"release the job's key after shortening the interval", job, err)
		}
		return nil, err
	}

	// A run that has waited for the lock (core.WithWait) is late by that time as well.
	lateness = min(lateness+time.Since(asked), l.maxLateness())
	return jobLock{lease, time.Now().Add(l.interval - l.tolerance() - lateness)}, nil
}

// tolerance is how far the clocks and timers of the machines may differ.
func (l *Locker) tolerance() time.Duration { return l.interval / 10 }

func (l *Locker) maxLateness() time.Duration { return l.interval / 2 }

// recordRun notes that gocron wants to run the job, and returns how late the run is.
//
// gocron does not say when a run was due. But it asks for every run, also for those that another
// machine gets, and runs are due a whole number of intervals apart.
func (l *Locker) recordRun(job string, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()

	lastDue, known := l.lastDue[job]
	if !known {
		lastDue = l.guessPhase(now)
	}

	lateness := now.Sub(lastDue) % l.interval
	if lateness > l.maxLateness() {
		lateness = 0 // the schedule is irregular, or has moved
	}

	// A guess is not kept, so that a wrong one affects a single run.
	l.lastDue[job] = now
	if known {
		l.lastDue[job] = now.Add(-lateness)
	}
	l.pruneLocked(now)
	return lateness
}

// guessPhase returns an earlier time at which a job that has not been seen yet would have been due.
// A DurationJob counts from the start of its scheduler, and a CronJob from the clock.
func (l *Locker) guessPhase(now time.Time) time.Time {
	if now.Sub(l.created)%l.interval <= l.tolerance() {
		return l.created
	}
	return now.Truncate(l.interval)
}

// pruneLocked forgets, once per interval, the jobs that are no longer scheduled.
func (l *Locker) pruneLocked(now time.Time) {
	if now.Sub(l.prunedAt) < l.interval {
		return
	}

	l.prunedAt = now
	maps.DeleteFunc(l.lastDue, func(_ string, due time.Time) bool { return now.Sub(due) > 10*l.interval })
}

// A jobLock is the lock of one run.
type jobLock struct {
	lease       *core.Lease
	cooldownEnd time.Time
}

// Unlock implements [gocron.Lock].
func (j jobLock) Unlock(ctx context.Context) error {
	return j.lease.ReleaseAfter(ctx, max(0, time.Until(j.cooldownEnd)))
}
