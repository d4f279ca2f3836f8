package core

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// maxWaiters bounds the line of one key in one process: a longer one is served too late to be of use.
const maxWaiters = 16384

const (
	// handOn is for how long after its grant a hold is handed on inside the process. Then the key goes through the backend, so
	// that others get it too, and what was agreed with the backend is never old.
	handOn = 3 * time.Millisecond
	// letPass is how long this process holds back after a release when others are in line.
	letPass = 3 * time.Millisecond
	// missed is how long the first in line waits for the next wake-up when one has named somebody else. Then it asks: who was named may
	// be dead.
	missed = 50 * time.Millisecond
)

// line is what this process knows of one key: who holds it here, and who waits for it.
//
// Only the first in line asks the backend, so that hundreds of waiters cost nothing while they sleep. It does so when the key may
// have become free: released here, a wake-up of the backend, or a pause that is over.
type line struct {
	locks *Locks
	key   driver.Key
	holds []*hold
	// waiters are those who may wait, in order of arrival. They are served in it, but for the fair ones: each of those asks for itself,
	// for the backend has their order.
	waiters []*caller
	one     [1]*caller // room for the first of them without an allocation

	trips     int // calls that are under way in the backend
	releasing int // those of them that release an exclusive hold: nobody else gets the key before they are answered
	events
	leftovers []chan struct{} // what callers have left behind in the backend: each is closed when it is cleared away

	heard          error  // the backend's latest refusal since it granted the key, at first errSilent; see obstacle
	left           int64  // when the latest hold of this process ended, in ns since 1970: a time.Time is larger
	polite         bool   // others were in the backend's line at the latest release, and go first until due
	listens        bool   // the backend tells when the key may be free, or soon will
	stop           func() // has it tell nothing more; nil while it does not yet
	schedule.Place        // when the first is to look at the key, whatever is heard
}

// events counts what happens to the key. An answer to a question from before the latest of them may be out of date.
type events struct {
	news    int // the key may have become free: a refusal means nothing
	cleared int // something that a caller had left behind in the backend was cleared away: it may have been the reason of a refusal
	forced  int // the key was taken away here: a grant may be gone
}

// errSilent stands for the answer of a backend that has given none. One that is well has given it within silence.
var errSilent = fmt.Errorf("%w: it has not answered yet", ErrUnavailable)

const silence = 100 * time.Millisecond

// lineOf returns the line of key. mu is locked, as in all that follows.
func (locks *Locks) lineOf(key driver.Key) *line {
	l := locks.lines[key]
	if l == nil {
		l = &line{locks: locks, key: key, heard: errSilent}
		l.waiters = l.one[:0]
		locks.lines[key] = l
	}
	return l
}

// drop forgets the line once nobody needs it.
func (l *line) drop() {
	if len(l.waiters) > 0 || l.polite {
		return
	}
	if l.stop != nil {
		l.leaveOff()
	}
	l.locks.schedule.Remove(l)
	if len(l.holds)+l.trips+len(l.leftovers) == 0 && l.locks.lines[l.key] == l {
		delete(l.locks.lines, l.key)
		l.locks.ended.Broadcast()
	}
}

// first is the first in line who is not fair, or nil.
func (l *line) first() *caller {
	for _, c := range l.waiters {
		if !c.Fair {
			return c
		}
	}
	return nil
}

// expire ends the holds whose time is up, which gives the first in line its turn. Whoever wants to know how things stand does this first:
// the clock decides, and not a timer, which may be late.
func (l *line) expire() {
	if len(l.holds) == 0 {
		return // without a look at the clock
	}
	now := time.Now()
	for i := len(l.holds) - 1; i >= 0; i-- { // one that ends is taken out
		if h := l.holds[i]; !h.over() && !now.Before(h.deadline) {
			h.expire()
		}
	}
}

// holder is the hold that keeps all others of this process out.
func (l *line) holder() *hold {
	for _, h := range slices.Backward(l.holds) {
		if h.complete && time.Now().Before(h.deadline) || h.Kind == Exclusive && h.Join == "" && !h.grant.Open && !h.over() {
			return h
		}
	}
	return nil
}

// completed is what c is told when its work was done here, which the backend may not know yet; nil when it was not.
func (l *line) completed(c *caller) error {
	if h := l.holder(); h != nil && h.complete && c.Join == "" {
		return h.refusal()
	}
	return nil
}

// obstacle is why the key cannot be had, as far as this process knows.
func (l *line) obstacle() error {
	if h := l.holder(); h != nil {
		return h.refusal()
	}
	if l.heard == nil && len(l.holds) == 0 && l.trips > 0 && time.Since(time.Unix(0, l.left)) > silence {
		return errSilent
	}
	return l.heard
}

// mayAsk tells whether a caller who has just come may ask the backend at once. Readers and permits do not stand behind each other,
// only behind those who were refused; whoever brings a fingerprint wants to know at once whether it is the holder's.
func (l *line) mayAsk(c *caller, held bool) bool {
	switch {
	case c.Fair:
		return true // it takes its place in the backend's line
	case held || l.releasing > 0 || l.polite && c.Fingerprint == "":
		return false
	}
	first := l.first()
	return first == c || c.Fingerprint != "" && c.Fingerprint != first.Fingerprint || first.asks && c.Kind != Exclusive || c.Limit > first.Limit
}

// turn has c ask the backend. The first in line takes a place in the backend's line as well, once somebody here was refused. The
// others do not: a wake-up that named one of them would go to the first.
func (l *line) turn(c *caller) {
	c.asks = true
	l.trips++
	c.seen = l.events
	if c.Turn == "" && c.wait > 0 && (c.Fair || l.listens && l.first() == c) {
		waits := c.Hold
		waits.Since = c.came
		c.Turn = driver.NewTurn(driver.NewOwner()[:16], waits)
	}
}

// call gives the first n in line their turn, for the key may be free.
//
//	1  one may have it: if the first asks already, that is enough
//	2  several may, or all are to hear that the work is done: two more ask beside those who do
//
// So with each trip twice as many ask, and a thousand callers are served in ten.
func (l *line) call(n int) {
	l.news++
	if l.releasing > 0 || l.locks.closed || l.holder() != nil {
		return
	}
	several := n > 1
	for _, c := range l.waiters {
		if n == 0 {
			return
		}
		if !c.Fair && !(several && c.asks) {
			l.rouse(c)
			n--
		}
	}
}

// rouse gives c its turn, unless it has it.
func (l *line) rouse(c *caller) {
	if !c.asks {
		l.turn(c)
		c.wake <- verdict{}
	}
}

// woken is told by the backend that the key may be free, and for whom.
func (l *line) woken(turn string) {
	l.locks.mu.Lock()
	defer l.locks.unlock()
	first := l.first()
	for _, c := range l.waiters {
		if c.Fair && (turn == "" || turn == c.Turn) {
			l.news++
			l.rouse(c)
		}
	}
	switch {
	case first == nil:
	case turn == "" || turn == first.Turn:
		l.call(1)
	default: // who is named may be dead, and nobody names one without a place in line
		l.pollIn(missed)
	}
}

// rest lets c sleep until the key may be free, or its wait is over.
func (l *line) rest(c *caller) {
	if !c.kept && c.tracer != nil && (l.heard == errSilent || !errors.Is(l.heard, ErrUnavailable)) { // who is first is being served
		c.kept = true
		l.locks.later(func() { c.tracer.WaitStart(c.trip, c.Key.Name) })
	}
	c.asks, c.rests, c.waits = false, true, true
	end := c.came.Add(c.wait)
	if c.Fair {
		if soon := time.Now().Add(fairPause); soon.Before(end) {
			end = soon
		}
	}
	if _, ok := l.locks.schedule.When(c); !ok && c.wait != Forever || c.Fair {
		l.locks.schedule.Set(c, end)
	}
}

// dismiss sends those away who sleep, and for whom there is a reason.
func (l *line) dismiss(why func(*caller) error) {
	for _, c := range slices.Clone(l.waiters) {
		if err := why(c); err != nil && !c.asks {
			l.sendAway(c, err)
		}
	}
}

// sendAway ends the sleep of c with an error.
func (l *line) sendAway(c *caller, err error) { c.wake <- verdict{err: l.refuse(c, err)} }

// listen has the backend tell when the key may be free. It does so at once, so nothing is missed before.
func (l *line) listen() {
	if l.listens {
		return
	}
	l.listens = true
	l.trips++
	l.locks.later(func() {
		stop := l.locks.backend.Watch(l.key, l.woken)
		l.locks.mu.Lock()
		defer l.locks.unlock()
		l.trips--
		l.stop = stop
		l.drop() // nobody may wait any more
	})
}

// leaveOff has the backend tell nothing more. The line stays until then, for Close closes the backend when there is none left.
func (l *line) leaveOff() {
	stop := l.stop
	l.listens, l.stop = false, nil
	l.trips++
	l.locks.later(func() {
		stop()
		l.locks.mu.Lock()
		defer l.locks.unlock()
		l.trips--
		l.drop()
	})
}

// pollIn has the first in line ask after d, or earlier if that was to be.
func (l *line) pollIn(d time.Duration) {
	at := time.Now().Add(d)
	if due, ok := l.locks.schedule.When(l); !ok || at.Before(due) {
		l.locks.schedule.Set(l, at)
	}
}

// due has the first in line look at the key.
func (l *line) due() {
	l.polite = false
	l.call(1)
	l.drop()
}

// pause is how long to wait for a wake-up after err.
func pause(err error) time.Duration {
	usual := time.Until(onGrid(time.Now().Add(time.Second + rand.N(2*time.Second))))
	var busy *NotAcquiredError
	var quarantine *QuarantineError
	switch {
	case errors.As(err, &busy):
		if busy.Silent {
			usual = 50*time.Millisecond + rand.N(100*time.Millisecond)
		}
		if busy.RetryAfter > 0 {
			usual = min(usual, busy.RetryAfter+time.Millisecond)
		}
	case errors.As(err, &quarantine) && quarantine.RetryAfter > 0:
		usual = min(usual, quarantine.RetryAfter)
	default: // the backend is away
		usual = 50*time.Millisecond + rand.N(200*time.Millisecond)
	}
	return usual
}

// refuse sends c away with err. The next in line takes over; where the work is done, all are to hear it soon.
func (l *line) refuse(c *caller, err error) error {
	first := l.first() == c
	l.leave(c)
	if c.Turn != "" && c.Owner != "" { // it has asked, and may stand in the backend's line
		l.cleanUp(&cleanup{hold: c.Hold})
	}
	if busy := (*NotAcquiredError)(nil); errors.As(err, &busy) && busy.Completed {
		l.call(2)
	} else if first || c.Kind == Limited && c.wait > 0 { // who may have been roused in another's stead
		l.call(1)
	}
	l.drop()
	return err
}

// leave takes c out of the line.
func (l *line) leave(c *caller) {
	if c.wait > 0 {
		i := slices.Index(l.waiters, c)
		l.waiters = slices.Delete(l.waiters, i, i+1)
		l.locks.schedule.Remove(c)
	}
}
