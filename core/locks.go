package core

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// Locks is the lock engine over a Backend. All methods may be called concurrently. Make one per process and backend, and Close it
// at the end.
//
// An Acquire is a caller (acquire.go). It meets the others of its process in the line of its key (line.go). What the backend has
// granted is a hold (hold.go), renewed by one schedule for all (renewal.go), with one or more leases (lease.go). What a caller or
// a hold leaves behind in the backend is cleared away by cleanups (cleanup.go).
type Locks struct {
	backend      driver.Backend
	closeBackend func() error // does so once: a backend may count the engines over it
	settings     settings
	closing      chan struct{} // closed when Close begins
	callers      sync.Pool     // those who have gone, with their channels: new ones take a third of the time of a lock that is handed on

	// mu guards what follows, and all that lines, holds, callers and leases hold. Nothing slow is done under it: that is left to
	// later, which runs once it is free.
	mu       sync.Mutex
	pending  []func() // what is left to later
	lines    map[driver.Key]*line
	schedule *schedule.Schedule[item]
	cleanups map[*cleanup]bool
	losses   []LostLease // the oldest first
	recent   int         // losses in the second that began with the first of them
	breakers map[string]Breaker
	held     int // holds that were not released yet
	keeping  int // cleanups that are to tell the backend of completed work
	closed   bool
	lastTry  bool      // Close waits no longer: what is left is tried once more
	ended    sync.Cond // tells those who wait for it that a hold, a cleanup or a line has ended
}

// New returns an engine over b. opts are the defaults of every Acquire. It contacts nothing, but for the nodes of a RedLock, and
// succeeds while Redis is down; a Backend that was built from unusable parts fails here.
//
// Errors: ErrInvalidOption, which names the option and what is allowed.
func New(b Backend, opts ...Option) (*Locks, error) {
	if b == nil {
		return nil, fmt.Errorf("%w: New(nil): allowed is a Backend", ErrInvalidOption)
	}
	s, err := defaults().with(opts)
	if err != nil {
		return nil, err
	}
	if c, ok := b.(driver.Checker); ok {
		if err := c.Check(); err != nil {
			return nil, err
		}
	}
	if s.logger == nil {
		s.logger = slog.Default()
	}
	locks := &Locks{backend: b, settings: s, lines: map[driver.Key]*line{}, cleanups: map[*cleanup]bool{},
		breakers: map[string]Breaker{}}
	locks.closeBackend = sync.OnceValue(b.Close)
	locks.closing = make(chan struct{})
	locks.settings.closing = locks.closing
	locks.ended.L = &locks.mu
	locks.callers.New = func() any { return &caller{wake: make(chan verdict, 1)} }
	locks.schedule = schedule.New[item](time.Now, locks.ring)
	if r, ok := b.(driver.Reporter); ok {
		r.Report(locks.reported)
	}
	return locks, nil
}

// later runs fn once mu is free. mu is locked.
func (locks *Locks) later(fn func()) { locks.pending = append(locks.pending, fn) }

// unlock unlocks mu, and does what was left to later.
func (locks *Locks) unlock() {
	left := locks.pending
	locks.pending = nil
	locks.mu.Unlock()
	for _, fn := range left {
		fn()
	}
}

// Close ends the engine: new Acquires and those that wait say ErrClosed, and the contexts of all leases end with that
// cause. It then waits until every lease is released, and the backend knows of all work that was completed. When ctx
// ends first it frees what is left, in at most 3 s more, and returns ctx's error; those leases are lost. So give it a time:
// the backend may be away. The client given to the Backend stays open. Close may be called more than once.
func (locks *Locks) Close(ctx context.Context) error {
	locks.mu.Lock()
	if !locks.closed {
		locks.closed = true
		close(locks.closing)
	}
	for _, l := range locks.lines {
		l.dismiss(func(*caller) error { return ErrClosed })
	}
	for _, h := range locks.holds() {
		for _, lease := range h.leases {
			lease.end(ErrClosed)
		}
	}
	locks.unlock()

	locks.waitFor(ctx, func() bool { return locks.held+locks.keeping == 0 })
	locks.lastTry = true
	left := locks.held + locks.keeping
	for _, h := range locks.holds() {
		h.lose("closed", fmt.Errorf("%w: freed by Close: %w", ErrLost, ErrClosed))
	}
	for c := range locks.cleanups {
		if _, waits := locks.schedule.When(c); waits { // each tries once more
			locks.schedule.Set(c, time.Now())
		}
	}
	locks.unlock()
	last, cancel := context.WithTimeout(context.Background(), driver.TripLimit)
	defer cancel()
	// Then nothing is on its way to the backend any more.
	locks.waitFor(last, func() bool { return len(locks.cleanups)+len(locks.lines) == 0 })
	locks.unlock()

	err := locks.closeBackend()
	if left > 0 {
		err = errors.Join(fmt.Errorf("latchkit: close: %d locks were held still, or the backend does not know that their work is done: %w", left, ctx.Err()), err)
	}
	return err
}

// waitFor locks mu when what locks.ended tells of has made done true, or when ctx ends.
func (locks *Locks) waitFor(ctx context.Context, done func() bool) {
	stop := context.AfterFunc(ctx, func() {
		locks.mu.Lock()
		defer locks.unlock()
		locks.ended.Broadcast()
	})
	defer stop()
	locks.mu.Lock()
	for !done() && ctx.Err() == nil {
		locks.ended.Wait()
	}
}

// holds returns all that is held. mu is locked.
func (locks *Locks) holds() (all []*hold) {
	for _, l := range locks.lines {
		for _, h := range l.holds {
			if !h.over() {
				all = append(all, h)
			}
		}
	}
	return all
}

// Inspect tells who holds key, as the backend knows it now: one trip, of 2 s at most. It takes nothing and changes nothing.
//
// Errors: ErrUnavailable, ErrDenied, ErrConflict when what stands there is no lock, ErrInvalidKey, and ErrInvalidOption
// for a Backend that cannot tell.
func (locks *Locks) Inspect(ctx context.Context, key string) (Info, error) {
	name, inspector, err := locks.inspector(key)
	if err != nil {
		return Info{Key: key}, err
	}
	info, err := await(ctx, func(ctx context.Context) (Info, error) { return inspector.Inspect(ctx, name) })
	info.Key, info.Backend = key, locks.backend.Name()
	if err != nil {
		return info, fmt.Errorf("latchkit: inspect %s: %w", driver.Quote(key), err)
	}
	locks.mu.Lock()
	defer locks.unlock()
	if l := locks.lines[name]; l != nil {
		for i := range info.Holders {
			l.recognize(&info.Holders[i])
		}
	}
	return info, nil
}

// recognize adds to h what only this process knows, if it is one of its holds.
func (l *line) recognize(h *Holder) {
	for _, ours := range l.holds {
		if !ours.over() && ours.Label == h.Label && ours.Note == h.Note && ours.Since.UnixMilli() == h.Since.UnixMilli() {
			h.Here, h.Fence, h.Count, h.Since = true, ours.Fence, len(ours.leases), ours.began
		}
	}
}

// ForceRelease takes key away from whoever holds it; for an operator. The holder's lease is lost: at once when it is
// held here, else with its next renewal (or its end, when it is not renewed), until which it goes on working. A cooldown
// ends as well. A key that nobody holds is no error; errors are those of Inspect.
func (locks *Locks) ForceRelease(ctx context.Context, key string) error {
	name, inspector, err := locks.inspector(key)
	if err != nil {
		return err
	}
	_, err = await(ctx, func(ctx context.Context) (struct{}, error) {
		err := inspector.ForceRelease(ctx, name)
		if err == nil {
			locks.checkAfterForce(name)
		}
		return struct{}{}, err
	})
	if err != nil {
		return fmt.Errorf("latchkit: force release %s: %w", driver.Quote(key), err)
	}
	return nil
}

// checkAfterForce has the holds of this process find out now whether their key was taken away. To ask the backend is the one way
// that is right also for a hold that has just begun.
func (locks *Locks) checkAfterForce(name driver.Key) {
	locks.mu.Lock()
	defer locks.unlock()
	if l := locks.lines[name]; l != nil {
		l.forced++
		for _, h := range l.holds {
			h.forget()
			locks.later(func() { locks.checkForced(h) })
		}
	}
}

func (locks *Locks) checkForced(h *hold) {
	// What it finds is told to the hold. A RedLock gives its nodes time by the TTL, so that is the hold's own.
	_ = locks.extend(context.Background(), h, h.TTL, "forced")
}

func (locks *Locks) inspector(key string) (driver.Key, driver.Inspector, error) {
	name := driver.Key{Prefix: locks.settings.Key.Prefix, Name: key}
	if key == "" {
		return name, nil, fmt.Errorf("%w: %q: allowed is any string of at least 1 byte", ErrInvalidKey, key)
	}
	inspector, ok := locks.backend.(driver.Inspector)
	if !ok {
		return name, nil, fmt.Errorf("%w: the backend %q cannot inspect", ErrInvalidOption, locks.backend.Name())
	}
	return name, inspector, nil
}

// await runs fn, with a context that does not end, and returns ctx's error when that ends first: fn then goes on by itself.
func await[T any](ctx context.Context, fn func(ctx context.Context) (T, error)) (T, error) {
	var value T
	var err error
	answered := make(chan struct{})
	go func() {
		value, err = fn(context.WithoutCancel(ctx))
		close(answered)
	}()
	select {
	case <-answered:
		return value, err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}
