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

// judge hears of every call and of every lease, and says what should not have been.
type judge struct {
	trip    time.Duration // how long one takes at most while all is well
	chatter int           // how often servers may be asked for a key for each thing that a user does
	stop    context.CancelFunc

	mu      sync.Mutex
	keys    map[string]*key
	truth   record
	events  []event
	broken  string    // the history of what is
	trouble time.Time // until when something may be wrong, or be left of what was
	faults  int
	end     time.Time // when users stop; zero: not known yet
	granted int
}

func newJudge(c config) *judge {
	j := &judge{trip: 6 * c.delay, chatter: 100, keys: map[string]*key{}, truth: record{granted: map[string]time.Time{}, forced: map[string]time.Time{}}}
	if c.redlock {
		j.trip = 40 * time.Millisecond // those who meet on the way to a majority ask again for a while, 250 ms at most
		j.chatter *= 5
	}
	return j
}

// record is what truly became of holds on the servers. It is guarded by judge.mu.
type record struct {
	granted map[string]time.Time // by owner: when a server first did so
	forced  map[string]time.Time // by key: when it was last taken from everybody
	forgot  time.Time            // when the holds of before were last lost from memory
}

// lost tells whether owner's hold of key may have been forgotten since it was granted, or was taken away.
func (r *record) lost(key, owner string) bool {
	granted := r.granted[owner]
	return !granted.After(r.forgot) || !granted.After(r.forced[key])
}

// key is what the judge knows of one.
type key struct {
	claims []*claim                  // calls under way and leases that were not released
	free   time.Time                 // since when nobody has had it; in the future while it is kept
	kept   time.Time                 // until when others may be kept out by a release that has not returned yet
	left   map[*core.Locks]time.Time // when a caller last gave up: until that is cleared away others may be refused for it
	fence  int64                     // the greatest that Acquire has returned
	done   *run
	held   bool // when the judge last looked
	second second
}

// second is what has happened to a key since then: how often servers were asked for it, and how much its users did.
type second struct {
	then         time.Time
	asked, moves int
}

// claim is one Acquire and its lease.
type claim struct {
	ask
	*user
	asked   time.Time
	alone   bool // nobody else wanted or had the key since some time before it asked
	fence   int64
	lease   *core.Lease
	until   time.Time // its lease has to last so long at least, if it is not released
	leaving bool      // Release was called
}

// run is one run of Once's function.
type run struct {
	*claim
	alone   bool // without the store: only its own process remembers it for sure, and until the store is back
	faults  int  // there had been when it was done
	expires time.Time
}

// slack is what is granted to what should happen at once.
func (j *judge) slack() time.Duration { return 10*j.trip + 60*time.Millisecond }

func (j *judge) key(name string) *key {
	k := j.keys[name]
	if k == nil {
		k = &key{left: map[*core.Locks]time.Time{}}
		j.keys[name] = k
	}
	return k
}

// event is a line of the history. Hardly one is ever read, so it is written only then.
type event struct {
	at     time.Time
	key    string // "": it concerns all
	format string
	args   []any
}

// note adds to the history. j.mu is locked, as in what follows.
func (j *judge) note(key, format string, args ...any) {
	if len(j.events) > 4000 {
		j.events = slices.Delete(j.events, 0, 2000)
	}
	j.events = append(j.events, event{time.Now(), key, format, args})
}

// history is the end of what happened to key, or to all.
func (j *judge) history(key string) string {
	var told []string
	bubbleBegan := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, e := range j.events {
		if key == "" || e.key == key || e.key == "" {
			text := strings.ReplaceAll(fmt.Sprintf(e.format, e.args...), "latchkit: ", "")
			told = append(told, fmt.Sprintf("%12.3f ms  %s", float64(e.at.Sub(bubbleBegan).Microseconds())/1000, text))
		}
	}
	return strings.Join(told[max(0, len(told)-*lines):], "\n")
}

// breaks ends the run: a promise is broken.
func (j *judge) breaks(key, format string, args ...any) {
	j.note(key, "BROKEN: "+format, args...)
	if j.broken == "" {
		j.broken = j.history(key)
		j.stop()
	}
}

// report is breaks for callers that do not hold j.mu.
func (j *judge) report(key, format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.breaks(key, format, args...)
}

// ends has users stop after d, and over tells whether they should.
func (j *judge) ends(d time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.end = time.Now().Add(d)
}

func (j *judge) over() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return !j.end.IsZero() && time.Now().After(j.end)
}

// fails says that something goes wrong from now on.
func (j *judge) fails() {
	j.troubled(math.MaxInt64)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.faults++
}

// troubled says that for d something may be wrong.
func (j *judge) troubled(d time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.trouble = time.Now().Add(d)
}

// well tells whether nothing has gone wrong since then, of which something could be left.
func (j *judge) well(since time.Time) bool { return since.After(j.trouble) }

// asks is called right before Acquire.
func (j *judge) asks(u *user, a ask) *claim {
	j.mu.Lock()
	defer j.mu.Unlock()
	k, now := j.key(a.key), time.Now()
	c := &claim{ask: a, user: u, asked: now, fence: k.fence}
	c.alone = now.Sub(k.free) > j.slack()
	for locks, left := range k.left {
		c.alone = c.alone && (locks == c.locks && c.wait == 0 || now.Sub(left) > j.slack())
	}
	for _, other := range k.claims {
		if c.kind != other.kind || c.kind == core.Exclusive || c.kind == core.Limited && len(k.claims) >= min(c.limit, other.limit) {
			c.alone, other.alone = false, false
		}
	}
	k.claims = append(k.claims, c)
	k.second.moves++
	j.note(a.key, "%s asks: %v", c.name, a)
	return c
}

// got is called right after Acquire has returned a lease.
func (j *judge) got(c *claim, lease *core.Lease) {
	j.mu.Lock()
	defer j.mu.Unlock()
	k, now := j.key(c.key), time.Now()
	j.granted++
	c.lease = lease
	j.note(c.key, "%s has it: fence %d, %.4s…, %v", c.name, lease.Fence(), lease.Owner(), lease.Remaining())
	if c.process.dead {
		return
	}
	excused := j.excused(c)
	beside, limit := 0, c.limit
	for _, other := range k.claims {
		if other == c || !other.works() {
			continue
		}
		began := other.asked
		if granted := j.truth.granted[other.lease.Owner()]; !granted.IsZero() && granted.Before(began) {
			began = granted // it was handed on
		}
		together := c.fallback && c.process == other.process && j.truth.forced[c.key].Before(began)
		if !together && (excused || j.excused(other)) {
			continue
		}
		beside, limit = beside+1, max(limit, other.limit)
		if other.kind != c.kind || c.kind == core.Exclusive {
			j.breaks(c.key, "%s has it beside %s (%.4s…)", c.name, other.name, other.lease.Owner())
		}
	}
	if c.kind == core.Limited && beside >= limit {
		j.breaks(c.key, "%s has it beside %d others", c.name, beside)
	}
	if c.ordered && beside+1 == c.limit {
		j.checkOrder(c)
	}
	floor := c.fence
	if c.kind == core.Exclusive {
		floor = k.fence
	}
	if lease.Fence() <= floor && !excused && !lease.Degraded() {
		j.breaks(c.key, "%s has fence %d after %d", c.name, lease.Fence(), floor)
	}
	k.fence = max(k.fence, lease.Fence())
	left, whole := lease.Remaining(), c.ttl-c.ttl/100-2*time.Millisecond
	if left > whole || left < whole-j.trip-5*time.Millisecond && left > 0 && j.well(c.asked) && !c.redlock { // which may ask again
		j.breaks(c.key, "%s has %v of its TTL of %v", c.name, left, c.ttl)
	}
	c.until = now.Add(left)
}

// checkOrder checks that c, which took the last permit, did not pass an earlier waiter.
func (j *judge) checkOrder(c *claim) {
	for _, other := range j.key(c.key).claims {
		if other.lease == nil && c.asked.Sub(other.asked) > j.trip && j.well(other.asked) {
			j.breaks(c.key, "%s got the last permit ahead of a waiter that came %v earlier", c.name, c.asked.Sub(other.asked))
		}
	}
}

// checkLossNoticed checks that a renewed lease ends within a third of its TTL after its key was
// forced. A RedLock or a fallback may legitimately restore the key.
func (j *judge) checkLossNoticed(c *claim) {
	if !c.works() || !c.renew || c.most > 0 || c.redlock || c.fallback {
		return
	}
	forced := j.truth.forced[c.key]
	wasForced := j.truth.granted[c.lease.Owner()].Before(forced)
	if wasForced && j.well(forced) && time.Since(forced) > c.ttl/3+j.slack() {
		j.breaks(c.key, "%s still works %v after its key was forced", c.name, time.Since(forced))
	}
}

// excused tells whether others may have the key beside c: the store was told to forget it, or has done so, or is away.
func (j *judge) excused(c *claim) bool {
	return c.lease.Degraded() || j.truth.lost(c.key, c.lease.Owner())
}

// works tells whether its holder may trust the lease.
func (c *claim) works() bool {
	return c.lease != nil && !c.leaving && !c.process.dead && c.lease.Context().Err() == nil
}

// holds tells whether the lease keeps others out.
func (c *claim) holds() bool {
	return c.lease != nil && !errors.Is(context.Cause(c.lease.Context()), core.ErrLost)
}

// refused is called right after Acquire has returned an error.
func (j *judge) refused(c *claim, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	j.note(c.key, "%s is refused: %v", c.name, err)
	j.drop(c, time.Time{})
	j.key(c.key).left[c.locks] = now
	if c.process.dead || c.process.closing {
		return
	}
	var busy *core.NotAcquiredError
	// A trip, what is to be cleared away before the next, and that one; a fallback may make two of one.
	took, late := now.Sub(c.asked), 5*driver.TripLimit
	// Many who come at once may split the nodes of a RedLock among them, again and again; and a fallback keeps others out on behalf of
	// a holder who was forced out elsewhere, until he learns of it.
	if j.well(c.asked) && !c.redlock && (!c.fallback || j.truth.forced[c.key].IsZero()) {
		late = j.slack()
	}
	switch {
	case took-late > c.wait:
		j.breaks(c.key, "%s has waited for %v", c.name, took)
	case c.leave > 0 && took+1 >= c.leave:
		if took > c.leave {
			j.breaks(c.key, "%s could not leave at once", c.name)
		}
	case errors.Is(err, core.ErrLost), errors.Is(err, core.ErrMaxHold): // of several keys that were asked for together an earlier one
	case errors.As(err, &busy):
		switch {
		case busy.Completed:
		case c.job != "" && busy.Fingerprint != "" && busy.Fingerprint != c.job:
		case took < c.wait:
			j.breaks(c.key, "%s was to wait for %v, and is refused after %v", c.name, c.wait, took)
		case c.redlock && now.Sub(j.truth.forced[c.key]) < j.slack(): // ForceRelease takes it for a moment
		case c.alone && j.well(c.asked) && !j.key(c.key).kept.After(c.asked):
			j.breaks(c.key, "%s is refused, and nobody has it", c.name)
		}
	case errors.Is(err, core.ErrUnavailable):
		enrols := c.redlock && took < 250*time.Millisecond // a new process has to, and many ask at once
		if !enrols && j.well(c.asked) && !j.truth.forced[c.key].After(c.asked) {
			j.breaks(c.key, "%s is told that the store is away", c.name)
		}
	default:
		j.breaks(c.key, "%s gets an error that nobody expects", c.name)
	}
}

// leaves is called right before Release, after which nobody is to have the key for keep.
func (j *judge) leaves(c *claim, keep time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	c.leaving = true
	k := j.key(c.key)
	k.second.moves++
	if keep > 0 {
		k.kept = later(k.kept, time.Now().Add(keep+j.slack()))
	}
	j.note(c.key, "%s releases", c.name)
}

// left is called right after it, with what it has returned. Nobody is to have the key for keep.
func (j *judge) left(c *claim, err error, keep time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	j.note(c.key, "%s has released: %v", c.name, err)
	j.drop(c, now.Add(keep))
	if err == nil || c.process.dead || c.process.closing || !j.well(c.asked) || j.truth.lost(c.key, c.lease.Owner()) {
		return
	}
	if !errors.Is(err, core.ErrLost) || c.renew && c.most == 0 || now.Before(c.until) {
		j.breaks(c.key, "%s cannot release", c.name)
	}
}

func (j *judge) drop(c *claim, free time.Time) {
	k := j.key(c.key)
	k.claims = slices.DeleteFunc(k.claims, func(other *claim) bool { return other == c })
	k.free = later(k.free, free)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// questioned is called when a server is asked for a key. Those who wait may do so when somebody has moved, and now and then.
func (j *judge) questioned(name string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s, now := &j.key(name).second, time.Now()
	if now.Sub(s.then) > time.Second {
		*s = second{then: now}
	}
	if s.asked++; s.asked > j.chatter*(10+s.moves) {
		j.breaks(name, "servers were asked for it %d times in %v, and its users did %d things", s.asked, now.Sub(s.then), s.moves)
	}
}

// grants is called when a server grants owner a hold.
func (j *judge) grants(owner string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.truth.granted[owner].IsZero() {
		j.truth.granted[owner] = time.Now()
	}
}

// forcedAt is where the context of a ForceRelease has a *time.Time, for when a server does it. It is guarded by judge.mu.
type forcedAt struct{}

// forces is called when a key is taken from everybody.
func (j *judge) forces(ctx context.Context, key string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if then, ok := ctx.Value(forcedAt{}).(*time.Time); ok {
		*then = time.Now()
	}
	j.truth.forced[key] = time.Now()
	j.note(key, "it is taken from everybody")
}

// released is called when the server has ended owner's hold because a process has asked for it.
func (j *judge) released(name, owner string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range j.key(name).claims {
		if c.works() && c.lease.Owner() == owner {
			j.breaks(name, "%s works under a hold that its process has given back", c.name)
		}
	}
}

// forced is called when u's ForceRelease of a key has succeeded, which the server did then: whoever had it in this engine knows.
func (j *judge) forced(u *user, name string, at *time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	then := *at
	j.note(name, "%s has taken it from everybody", u.name)
	if u.redlock || !j.well(then) {
		return // nodes may have granted it before, and a majority after
	}
	for _, c := range j.key(name).claims {
		if c.locks == u.locks && c.works() && !c.lease.Degraded() && !j.truth.granted[c.lease.Owner()].After(then) {
			j.breaks(name, "%s does not know that it was taken", c.name)
		}
	}
}

// closes is called when p is about to end in good order: its users may be told anything from then on.
func (j *judge) closes(p *process) {
	j.mu.Lock()
	defer j.mu.Unlock()
	p.closing = true
}

// died takes p out of the world.
func (j *judge) died(p *process) {
	j.mu.Lock()
	defer j.mu.Unlock()
	p.dead = true
	for _, k := range j.keys {
		k.claims = slices.DeleteFunc(k.claims, func(c *claim) bool { return c.process == p })
		if k.done != nil && k.done.process == p {
			k.done = nil // it may not have told
		}
	}
}

// extended is called when Extend has succeeded, that was called then.
func (j *judge) extended(c *claim, called time.Time, ttl time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.note(c.key, "%s has extended it by %v: %v", c.name, ttl, c.lease.Remaining())
	if until := called.Add(ttl - ttl/50 - 2*time.Millisecond); until.After(c.until) {
		c.until = until
	}
}

// look sees whether somebody waits for a key that nobody has.
func (j *judge) look() {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	for name, k := range j.keys {
		var waiter *claim
		if k.held {
			k.held, k.free = false, later(k.free, now)
		}
		for _, c := range k.claims {
			j.checkLossNoticed(c)
			switch {
			case c.holds():
				k.held, k.free = true, later(k.free, now.Add(c.ttl/50)) // which the server's clock may need
			case c.lease == nil && c.wait > 0 && now.Sub(c.asked) > j.slack():
				waiter = c
			}
		}
		free := k.free
		for _, left := range k.left {
			free = later(free, left)
		}
		if waiter != nil && now.Sub(free) > j.slack() && j.well(free) {
			j.breaks(name, "%s waits, and nobody has had the key for %v", waiter.name, now.Sub(free))
		}
	}
}

// runs is called when Once runs its function under c, and ran when it has returned.
func (j *judge) runs(c *claim) *run {
	j.mu.Lock()
	defer j.mu.Unlock()
	now, r := time.Now(), &run{claim: c, alone: c.lease.Degraded()}
	j.note(c.key, "%s runs it", c.name)
	if d := j.key(c.key).done; d != nil && now.Before(d.expires) && !j.truth.lost(c.key, d.lease.Owner()) &&
		(!d.alone && !r.alone || d.alone && d.process == c.process && d.faults == j.faults) {
		j.breaks(c.key, "%s runs it, and %s has done it", c.name, d.name)
	}
	return r
}

func (j *judge) ran(r *run, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.note(r.key, "%s has run it: %v", r.name, err)
	r.alone = r.alone || r.lease.Degraded()
	if err == nil && !r.process.dead {
		r.faults, j.key(r.key).done = j.faults, r
	}
}

// witness sees what an engine asks of a fallback, which answers without any time passing.
type witness struct {
	core.Backend
	driver.Inspector
	driver.Reporter
	name  string
	judge *judge
	calls int // since then
	then  time.Time
}

func newWitness(name string, j *judge, b core.Backend) *witness {
	return &witness{Backend: b, Inspector: b.(driver.Inspector), Reporter: b.(driver.Reporter), name: name, judge: j}
}

func (w *witness) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := w.Backend.Acquire(ctx, h)
	w.judge.mu.Lock()
	defer w.judge.mu.Unlock()
	if grant.Degraded != "" || err != nil {
		w.judge.note(h.Key.Name, "  %s's fallback: acquire %.4s, %v, turn %.4s: %s%v", w.name, h.Owner, h.Kind, h.Turn, grant.Degraded, err)
	}
	if now := time.Now(); now.After(w.then) {
		w.then, w.calls = now, 0
	}
	if w.calls++; w.calls == 10_000 {
		w.judge.breaks(h.Key.Name, "%s asks again and again, and no time passes", w.name)
	}
	return grant, err
}

func (w *witness) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	w.judge.mu.Lock()
	w.judge.note(h.Key.Name, "  %s's fallback: release %.4s, turn %.4s", w.name, h.Owner, h.Turn)
	w.judge.mu.Unlock()
	return w.Backend.Release(ctx, h, after)
}
