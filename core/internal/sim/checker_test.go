package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// checker observes every call and lease, and fails the run when a guarantee is broken. Methods that
// do not lock mu require it.
type checker struct {
	roundTrip         time.Duration // the longest round trip without a fault
	attemptsPerAction int           // the attempts allowed for each user action
	stop              context.CancelFunc
	jobs              chan *job // the queue between the users that transfer and those that resume

	mu        sync.Mutex
	keys      map[string]*key
	truth     record
	events    []event
	broken    string    // the history of the failure; empty if there is none
	healthyAt time.Time // until when a fault may have effects
	faults    int
	end       time.Time // when users stop; zero: not known yet
	granted   int
}

func newChecker(c config) *checker {
	ck := &checker{roundTrip: 6 * c.delay, attemptsPerAction: 100, keys: map[string]*key{}, truth: record{granted: map[string]time.Time{}, forced: map[string]time.Time{}}}
	ck.jobs, ck.truth.unparked = make(chan *job, 100), map[string]int{}
	if c.redlock {
		ck.roundTrip = 40 * time.Millisecond // callers that split the votes retry for up to 250 ms
		ck.attemptsPerAction *= 5
	}
	return ck
}

// record is what really happened to holds on the servers. It is guarded by checker.mu.
type record struct {
	granted  map[string]time.Time // by owner: when a server first granted it
	forced   map[string]time.Time // by key: when it was last forced
	unparked map[string]int       // by the owner that transferred: how often its parked hold was released
	forgot   time.Time            // when the server last lost its data
}

// lost reports whether owner's hold of key may have been lost or forced since it was granted.
func (r *record) lost(key, owner string) bool {
	granted := r.granted[owner]
	return !granted.After(r.forgot) || !granted.After(r.forced[key])
}

// key is what the checker knows about one key.
type key struct {
	claims []*claim                  // calls in flight and leases that were not released
	free   time.Time                 // since when it is free; in the future while it is completed
	kept   time.Time                 // until when a release in flight may complete it
	left   map[*core.Locks]time.Time // when a caller last gave up: its rollback may briefly block others
	fence  int64                     // the greatest that Acquire has returned
	done   *run
	held   bool // at the last poll
	rate   callRate
}

// callRate counts the backend calls and user actions for a key in the current second.
type callRate struct {
	then              time.Time
	attempts, actions int
}

// claim is one Acquire and its lease.
type claim struct {
	request
	*user
	calledAt time.Time
	alone    bool // nobody else wanted or had the key since some time before it asked
	fence    int64
	lease    *core.Lease
	until    time.Time // the lease must last until then unless it is released
	leaving  bool      // Release was called
	outdated bool      // it was resumed from a hold that may have been lost

	blockedUntil time.Time // when its WaitStart returns; zero unless that blocks
}

// run is one run of Once's function.
type run struct {
	*claim
	alone   bool // degraded, so only its own process is sure to remember it
	faults  int  // the number of faults before it finished
	expires time.Time
}

// slack is the tolerance for anything that should happen at once.
func (ck *checker) slack() time.Duration { return 10*ck.roundTrip + 60*time.Millisecond }

func (ck *checker) key(name string) *key {
	k := ck.keys[name]
	if k == nil {
		k = &key{left: map[*core.Locks]time.Time{}}
		ck.keys[name] = k
	}
	return k
}

// event is a line of the history. Few are ever read, so it is formatted lazily.
type event struct {
	at     time.Time
	key    string // "": it concerns all
	format string
	args   []any
}

// note adds a line to the history.
func (ck *checker) note(key, format string, args ...any) {
	if len(ck.events) > 4000 {
		ck.events = slices.Delete(ck.events, 0, 2000)
	}

	// The engine modifies a backend's refusal, and another goroutine may format the history meanwhile.
	for i, arg := range args {
		if busy, ok := arg.(*core.NotAcquiredError); ok && busy != nil {
			snapshot := *busy
			args[i] = &snapshot
		}
	}
	ck.events = append(ck.events, event{time.Now(), key, format, args})
}

// history returns the latest events of key, or of all keys if key is "".
func (ck *checker) history(key string) string {
	var formatted []string
	bubbleBegan := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, e := range ck.events {
		if key == "" || e.key == key || e.key == "" {
			text := strings.ReplaceAll(fmt.Sprintf(e.format, e.args...), "latchkit: ", "")
			formatted = append(formatted, fmt.Sprintf("%12.3f ms  %s", float64(e.at.Sub(bubbleBegan).Microseconds())/1000, text))
		}
	}
	return strings.Join(formatted[max(0, len(formatted)-*lines):], "\n")
}

// failLocked ends the run because a guarantee is broken.
func (ck *checker) failLocked(key, format string, args ...any) {
	ck.note(key, "BROKEN: "+format, args...)
	if ck.broken == "" {
		ck.broken = ck.history(key)
		ck.stop()
	}
}

// fail is failLocked for callers that do not hold mu.
func (ck *checker) fail(key, format string, args ...any) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.failLocked(key, format, args...)
}

// stopUsersAfter makes the users stop after d.
func (ck *checker) stopUsersAfter(d time.Duration) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.end = time.Now().Add(d)
}

func (ck *checker) over() bool {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	return !ck.end.IsZero() && time.Now().After(ck.end)
}

// beginFault suspends the liveness checks.
func (ck *checker) beginFault() {
	ck.healthyAfter(math.MaxInt64)
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.faults++
}

// healthyAfter resumes the liveness checks after d.
func (ck *checker) healthyAfter(d time.Duration) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.healthyAt = time.Now().Add(d)
}

// healthySince reports whether no fault, or effect of one, has been present since then.
func (ck *checker) healthySince(since time.Time) bool { return since.After(ck.healthyAt) }

// beforeAcquire records a call of Acquire.
func (ck *checker) beforeAcquire(u *user, a request) *claim {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	k, now := ck.key(a.key), time.Now()
	c := &claim{request: a, user: u, calledAt: now, fence: k.fence}
	c.alone = now.Sub(k.free) > ck.slack()
	for locks, left := range k.left {
		c.alone = c.alone && (locks == c.locks && c.wait == 0 || now.Sub(left) > ck.slack())
	}
	for _, other := range k.claims {
		if c.kind != other.kind || c.kind == core.Exclusive || c.kind == core.Limited && len(k.claims) >= min(c.limit, other.limit) {
			c.alone, other.alone = false, false
		}
	}
	k.claims = append(k.claims, c)
	k.rate.actions++
	ck.note(a.key, "%s asks: %v", c.name, a)
	return c
}

// onTracerBlocks records that WaitStart delays c, which excuses c alone.
func (ck *checker) onTracerBlocks(c *claim, delay time.Duration) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	c.blockedUntil = time.Now().Add(delay)
	ck.note(c.key, "%s blocks in WaitStart for %v", c.name, delay)
}

// onAcquired checks exclusion, order, the fencing token and the TTL of a new lease.
func (ck *checker) onAcquired(c *claim, lease *core.Lease) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	k, now := ck.key(c.key), time.Now()
	ck.granted++
	c.lease = lease
	ck.note(c.key, "%s has it: fence %d, %.4s…, %v", c.name, lease.Fence(), lease.Owner(), lease.Remaining())
	if c.process.dead {
		return
	}
	excused := ck.mayOverlap(c)
	beside, limit := 0, c.limit
	for _, other := range k.claims {
		if other == c || !other.trusted() {
			continue
		}
		began := other.calledAt
		if granted := ck.truth.granted[other.lease.Owner()]; !granted.IsZero() && granted.Before(began) {
			began = granted // it was handed off
		}
		together := c.fallback && c.process == other.process && ck.truth.forced[c.key].Before(began)
		if !together && (excused || ck.mayOverlap(other)) {
			continue
		}
		beside, limit = beside+1, max(limit, other.limit)
		if other.kind != c.kind || c.kind == core.Exclusive {
			ck.failLocked(c.key, "%s has it beside %s (%.4s…)", c.name, other.name, other.lease.Owner())
		}
	}
	if c.kind == core.Limited && beside >= limit {
		ck.failLocked(c.key, "%s has it beside %d others", c.name, beside)
	}
	if c.ordered && beside+1 == c.limit {
		ck.checkOrder(c)
	}
	floor := c.fence
	if c.kind == core.Exclusive {
		floor = k.fence
	}
	if lease.Fence() <= floor && !excused && !lease.Degraded() {
		ck.failLocked(c.key, "%s has fence %d after %d", c.name, lease.Fence(), floor)
	}
	k.fence = max(k.fence, lease.Fence())
	left, whole := lease.Remaining(), c.ttl-c.ttl/100-2*time.Millisecond
	if left > whole || left < whole-ck.roundTrip-5*time.Millisecond && left > 0 && ck.healthySince(c.calledAt) && !c.redlock { // which may retry
		ck.failLocked(c.key, "%s has %v of its TTL of %v", c.name, left, c.ttl)
	}
	c.until = now.Add(left)
}

// checkOrder checks that c, which took the last permit, did not pass an earlier waiter.
func (ck *checker) checkOrder(c *claim) {
	for _, other := range ck.key(c.key).claims {
		isWaiting := other.lease == nil && other.blockedUntil.IsZero()
		if isWaiting && c.calledAt.Sub(other.calledAt) > ck.roundTrip && ck.healthySince(other.calledAt) {
			ck.failLocked(c.key, "%s got the last permit ahead of a waiter that came %v earlier", c.name, c.calledAt.Sub(other.calledAt))
		}
	}
}

// checkLossNoticed checks that a renewed lease ends within a third of its TTL after its key was
// forced. A RedLock or a fallback may legitimately restore the key.
func (ck *checker) checkLossNoticed(c *claim) {
	if !c.trusted() || !c.renew || c.maxHold > 0 || c.redlock || c.fallback {
		return
	}
	forced := ck.truth.forced[c.key]
	wasForced := ck.truth.granted[c.lease.Owner()].Before(forced)
	if wasForced && ck.healthySince(forced) && time.Since(forced) > c.ttl/3+ck.slack() {
		ck.failLocked(c.key, "%s still works %v after its key was forced", c.name, time.Since(forced))
	}
}

// mayOverlap reports whether others may hold the key beside c: its lock was forced or lost, or a
// fallback granted it.
func (ck *checker) mayOverlap(c *claim) bool {
	return c.lease.Degraded() || c.outdated || ck.truth.lost(c.key, c.lease.Owner())
}

// trusted reports whether the holder may rely on the lease.
func (c *claim) trusted() bool {
	return c.lease != nil && !c.leaving && !c.process.dead && c.lease.Context().Err() == nil
}

// holds reports whether the lease excludes others. Its context alone cannot tell, because under
// AcquireAll that also ends when another key is lost.
func (c *claim) holds() bool {
	return c.lease != nil && (c.lease.Remaining() > 0 || !errors.Is(context.Cause(c.lease.Context()), core.ErrLost))
}

// onRefused checks that an error of Acquire is justified and on time.
func (ck *checker) onRefused(c *claim, err error) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	now := time.Now()
	ck.note(c.key, "%s is refused: %v", c.name, err)
	ck.drop(c, time.Time{})
	ck.key(c.key).left[c.locks] = now
	if c.process.dead || c.process.closing {
		return
	}
	var busy *core.NotAcquiredError
	// Allow for an attempt, a rollback and a second attempt. A fallback may double a call.
	took, late := now.Sub(c.calledAt), 5*driver.TripLimit
	// Concurrent callers may split a RedLock's votes repeatedly, and a fallback blocks the key for a
	// holder that was forced out remotely until that holder finds out.
	if ck.healthySince(c.calledAt) && !c.redlock && (!c.fallback || ck.truth.forced[c.key].IsZero()) {
		late = ck.slack()
	}
	blockedFor := max(0, c.blockedUntil.Sub(c.calledAt))
	switch {
	case took-late > max(c.wait, blockedFor):
		ck.failLocked(c.key, "%s has waited for %v", c.name, took)
	case c.leave > 0 && took+1 >= c.leave:
		if took > max(c.leave, blockedFor) {
			ck.failLocked(c.key, "%s could not leave at once", c.name)
		}
	case errors.Is(err, core.ErrLost), errors.Is(err, core.ErrMaxHold): // an earlier lease of an AcquireAll has ended
	case errors.As(err, &busy):
		switch {
		case busy.Completed:
		case c.job != "" && busy.Fingerprint != "" && busy.Fingerprint != c.job:
		case took < c.wait:
			ck.failLocked(c.key, "%s was to wait for %v, and is refused after %v", c.name, c.wait, took)
		case c.redlock && now.Sub(ck.truth.forced[c.key]) < ck.slack(): // ForceRelease takes it for a moment
		case c.alone && ck.healthySince(c.calledAt) && !ck.key(c.key).kept.After(c.calledAt):
			ck.failLocked(c.key, "%s is refused, and nobody has it", c.name)
		}
	case errors.Is(err, core.ErrUnavailable):
		registersNodes := c.redlock && took < 250*time.Millisecond // a new process must first register the nodes
		if !registersNodes && ck.healthySince(c.calledAt) && !ck.truth.forced[c.key].After(c.calledAt) {
			ck.failLocked(c.key, "%s gets ErrUnavailable from a healthy backend", c.name)
		}
	default:
		ck.failLocked(c.key, "%s gets an error that nobody expects", c.name)
	}
}

// beforeRelease records a call of Release that completes the key for keep.
func (ck *checker) beforeRelease(c *claim, keep time.Duration) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	c.leaving = true
	k := ck.key(c.key)
	k.rate.actions++
	if keep > 0 {
		k.kept = later(k.kept, time.Now().Add(keep+ck.slack()))
	}
	ck.note(c.key, "%s releases", c.name)
}

// afterRelease checks the result of Release.
func (ck *checker) afterRelease(c *claim, err error, keep time.Duration) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	now := time.Now()
	ck.note(c.key, "%s has released: %v", c.name, err)
	ck.drop(c, now.Add(keep))
	if err == nil || c.process.dead || c.process.closing || !ck.healthySince(c.calledAt) || ck.truth.lost(c.key, c.lease.Owner()) {
		return
	}
	if !errors.Is(err, core.ErrLost) || c.renew && c.maxHold == 0 || now.Before(c.until) {
		ck.failLocked(c.key, "%s cannot release", c.name)
	}
}

func (ck *checker) drop(c *claim, free time.Time) {
	k := ck.key(c.key)
	k.claims = slices.DeleteFunc(k.claims, func(other *claim) bool { return other == c })
	k.free = later(k.free, free)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// onServerAttempt checks that waiters do not call the servers more often than user actions justify.
func (ck *checker) onServerAttempt(name string) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	s, now := &ck.key(name).rate, time.Now()
	if now.Sub(s.then) > time.Second {
		*s = callRate{then: now}
	}
	if s.attempts++; s.attempts > ck.attemptsPerAction*(10+s.actions) {
		ck.failLocked(name, "%d attempts in %v for %d user actions", s.attempts, now.Sub(s.then), s.actions)
	}
}

// onServerGrant records when a server first granted the hold.
func (ck *checker) onServerGrant(owner string) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	if ck.truth.granted[owner].IsZero() {
		ck.truth.granted[owner] = time.Now()
	}
}

// forcedAt is the context key of a *time.Time that receives the moment at which a server executes a
// ForceRelease. The time is guarded by checker.mu.
type forcedAt struct{}

// onServerForce records that a key was forced.
func (ck *checker) onServerForce(ctx context.Context, key string) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	if then, ok := ctx.Value(forcedAt{}).(*time.Time); ok {
		*then = time.Now()
	}
	ck.truth.forced[key] = time.Now()
	ck.note(key, "it is forced")
}

// onServerRelease checks that the engine releases no lock that a lease still relies on.
func (ck *checker) onServerRelease(name, owner string) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	for _, c := range ck.key(name).claims {
		if c.trusted() && c.lease.Owner() == owner {
			ck.failLocked(name, "%s works under a hold that its process has released", c.name)
		}
	}
}

// afterForce checks that a successful ForceRelease ended the leases of its own engine.
func (ck *checker) afterForce(u *user, name string, at *time.Time) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	then := *at
	ck.note(name, "%s has forced it", u.name)
	if u.redlock || !ck.healthySince(then) {
		return // nodes may have granted it before, and a majority after
	}
	for _, c := range ck.key(name).claims {
		if c.locks == u.locks && c.trusted() && !c.lease.Degraded() && !ck.truth.granted[c.lease.Owner()].After(then) {
			ck.failLocked(name, "%s does not know that it was taken", c.name)
		}
	}
}

// onClose records that p shuts down, after which its users may get any error.
func (ck *checker) onClose(p *process) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	p.closing = true
}

// onDeath removes p from the world.
func (ck *checker) onDeath(p *process) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	p.dead = true
	for _, k := range ck.keys {
		k.claims = slices.DeleteFunc(k.claims, func(c *claim) bool { return c.process == p })
		if k.done != nil && k.done.process == p {
			k.done = nil // its result may not have been stored
		}
	}
}

// onExtended records a successful Extend that began at the given time.
func (ck *checker) onExtended(c *claim, called time.Time, ttl time.Duration) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.note(c.key, "%s has extended it by %v: %v", c.name, ttl, c.lease.Remaining())
	if until := called.Add(ttl - ttl/50 - 2*time.Millisecond); until.After(c.until) {
		c.until = until
	}
}

// poll checks that no waiter sleeps beside a free key, and that holders notice a loss.
func (ck *checker) poll() {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	now := time.Now()
	for name, k := range ck.keys {
		var waiter *claim
		if k.held {
			k.held, k.free = false, later(k.free, now)
		}
		for _, c := range k.claims {
			ck.checkLossNoticed(c)
			switch {
			case c.holds():
				k.held, k.free = true, later(k.free, now.Add(c.ttl/50)) // which the server's clock may need
			case c.lease == nil && c.wait > 0 && now.Sub(later(c.calledAt, c.blockedUntil)) > ck.slack():
				waiter = c
			}
		}
		free := k.free
		for _, left := range k.left {
			free = later(free, left)
		}
		if waiter != nil && now.Sub(free) > ck.slack() && ck.healthySince(free) {
			ck.failLocked(name, "%s waits, and nobody has had the key for %v", waiter.name, now.Sub(free))
		}
	}
}

// onOnceStart checks that Once does not repeat completed work.
func (ck *checker) onOnceStart(c *claim) *run {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	now, r := time.Now(), &run{claim: c, alone: c.lease.Degraded()}
	ck.note(c.key, "%s runs it", c.name)
	if d := ck.key(c.key).done; d != nil && now.Before(d.expires) && !ck.truth.lost(c.key, d.lease.Owner()) &&
		(!d.alone && !r.alone || d.alone && d.process == c.process && d.faults == ck.faults) {
		ck.failLocked(c.key, "%s runs it, and %s has done it", c.name, d.name)
	}
	return r
}

func (ck *checker) onOnceEnd(r *run, err error) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.note(r.key, "%s has run it: %v", r.name, err)
	r.alone = r.alone || r.lease.Degraded()
	if err == nil && !r.process.dead {
		r.faults, ck.key(r.key).done = ck.faults, r
	}
}

// fallbackRecorder records what an engine asks of a fallback, which replies without any time passing.
type fallbackRecorder struct {
	core.Backend
	driver.Inspector
	driver.Reporter
	name    string
	checker *checker
	calls   int // since then
	then    time.Time
}

func newFallbackRecorder(name string, ck *checker, b core.Backend) *fallbackRecorder {
	return &fallbackRecorder{Backend: b, Inspector: b.(driver.Inspector), Reporter: b.(driver.Reporter), name: name, checker: ck}
}

func (w *fallbackRecorder) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := w.Backend.Acquire(ctx, h)
	w.checker.mu.Lock()
	defer w.checker.mu.Unlock()
	if grant.Degraded != "" || err != nil {
		w.checker.note(h.Key.Name, "  %s's fallback: acquire %.4s, %v, turn %.4s: %s%v", w.name, h.Owner, h.Kind, h.Turn, grant.Degraded, err)
	}
	if now := time.Now(); now.After(w.then) {
		w.then, w.calls = now, 0
	}
	if w.calls++; w.calls == 10_000 {
		w.checker.failLocked(h.Key.Name, "%s retries in a busy loop", w.name)
	}
	return grant, err
}

func (w *fallbackRecorder) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	w.checker.mu.Lock()
	w.checker.note(h.Key.Name, "  %s's fallback: release %.4s, turn %.4s", w.name, h.Owner, h.Turn)
	w.checker.mu.Unlock()
	return w.Backend.Release(ctx, h, after)
}
