package redlock

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Acquire implements driver.Backend.
func (r *RedLock) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := r.refuses(h); err != nil {
		return driver.Grant{}, err
	}
	r.look(often)
	h = signed(h)
	v, looked, before := r.vote(ctx, h), false, false
	end := time.Now().Add(min(r.timeout, DefaultNodeTimeout))
	for pause := time.Millisecond; v.again && !(looked && silent(v.err)) && time.Now().Before(end); pause *= 2 {
		if silent(v.err) { // nodes are being enrolled
			looked = true
			select {
			case <-r.look(soon).over:
			case <-time.After(time.Until(end)):
			}
		}
		time.Sleep(pause)
		v, before = r.vote(ctx, h), true
	}
	if v.err != nil && !silent(v.err) {
		r.undo(ctx, h, v.question, before)
	}
	return driver.Grant{Fence: v.fence, Ahead: v.ahead, Alone: true}, v.err
}

// votes are the nodes' answers to one who wants the key, and what they come to.
type votes struct {
	*question
	began    time.Time
	fences   []int64
	slowest  int64 // what the clocks of all that have granted it said at least when it began, in µs
	refusals []*driver.NotAcquiredError
	waits    []time.Duration // until those who have refused it, or are in quarantine, may grant it
	forgot   bool            // a node has lost its memory, and was not enrolled yet

	fence int64
	ahead bool // of a node's clock
	err   error
	again bool // that may be another in a moment
}

// vote asks all nodes for the hold.
func (r *RedLock) vote(ctx context.Context, h driver.Hold) (v votes) {
	v.began, v.slowest = time.Now(), math.MaxInt64
	v.question = r.ask(h.Owner, r.patience(h), func(m *member) answer { return r.take(ctx, m, h) })
	for !v.decided() {
		a := v.next()
		if a == nil {
			for i, m := range v.nodes {
				m.quiet.Store(m.quiet.Load() || !v.heard[i])
			}
			break
		}
		v.count(a)
	}
	if len(v.fences) >= r.quorum {
		v.fence, v.ahead, v.err = r.fence(ctx, h, &v)
	} else {
		v.err = v.verdict(h)
	}
	if v.err == nil {
		v.settle(refused, func(m *member, _ error) {
			if h.Turn != "" { // it waits no longer, not there either
				_, _ = m.Release(ctx, h, driver.After{})
			}
			r.regain(ctx, m, h, v.fence)
		})
	}
	return v
}

// regain has a node that has refused h, or has lost it, take it as well, for a majority has it: so h outlives the loss of other nodes.
func (r *RedLock) regain(ctx context.Context, m *member, h driver.Hold, fence int64) {
	h.Turn, h.Fence = "", fence
	for tries := 20; tries > 0 && !m.awaited(h.Owner) && refused(r.take(ctx, m, h).err); tries-- {
		time.Sleep(3 * time.Millisecond) // who has it there finds no majority, and lets it go
	}
}

// undo has the nodes let go of h that have granted it, now or when they were asked before, or may do so yet. Where no majority has
// answered the caller does that, by Release, or asks again. Nothing is asked for h afterwards: a release that is late would take it away.
func (r *RedLock) undo(ctx context.Context, h driver.Hold, q *question, before bool) {
	h.Turn = "" // it may wait on
	landed := func(err error) bool { return !refused(err) && (before || !errors.Is(err, driver.ErrUnsent)) }
	q.settle(landed, func(m *member, err error) {
		times := 1
		if silent(err) || r.unanswered() {
			times = 2
		}
		m.release(ctx, h, driver.After{}, time.Time{}, times)
	})
}

func refused(err error) bool { return errors.Is(err, driver.ErrNotAcquired) }
func silent(err error) bool  { return errors.Is(err, driver.ErrUnavailable) }

func (v *votes) count(a *answer) {
	var busy *driver.NotAcquiredError
	var quarantine *driver.QuarantineError
	switch {
	case a.err == nil:
		v.fences = append(v.fences, a.grant.Fence)
		v.slowest = min(v.slowest, a.grant.Fence-mostNodes-time.Since(v.began).Microseconds()) // a reader's was rounded up
		if a.grant.Ahead {
			v.slowest = 0
		}
	case errors.As(a.err, &busy):
		v.refusals = append(v.refusals, busy)
		v.waits = append(v.waits, busy.RetryAfter)
	case errors.As(a.err, &quarantine):
		v.waits = append(v.waits, quarantine.RetryAfter)
	default:
		v.forgot = v.forgot || errors.Is(a.err, ErrForgot)
	}
}

// decided tells whether the nodes that have not answered can change nothing.
func (v *votes) decided() bool {
	_, nodes := v.holder()
	awaited := 0
	for i, m := range v.nodes {
		if !v.heard[i] && !m.quiet.Load() {
			awaited++
		}
	}
	return len(v.fences) >= v.quorum || nodes >= v.quorum ||
		len(v.fences)+len(v.waits) >= v.quorum && max(nodes, len(v.fences))+awaited < v.quorum
}

// holder returns the refusal of whoever has most of the nodes that have refused, and how many those are.
func (v *votes) holder() (busy *driver.NotAcquiredError, nodes int) {
	for _, one := range v.refusals {
		same := 0
		for _, other := range v.refusals {
			if agree(one, other) {
				same++
			}
		}
		if same > nodes || same == nodes && one.Note > busy.Note {
			busy, nodes = one, same
		}
	}
	return busy, nodes
}

// agree tells whether two nodes tell of the same holder, or of completed work with the same result.
func agree(a, b *driver.NotAcquiredError) bool {
	if a.Completed || b.Completed {
		return a.Completed == b.Completed && bytes.Equal(a.Result, b.Result)
	}
	return signature(a.Note) == signature(b.Note)
}

// verdict says why there is no majority.
func (v *votes) verdict(h driver.Hold) error {
	missing := v.quorum - len(v.fences)
	if len(v.waits) < missing {
		v.again = v.forgot // it is being enrolled
		return v.unavailable()
	}
	slices.Sort(v.waits)
	free := v.waits[missing-1] // by then enough of them are
	busy, nodes := v.holder()
	if busy == nil {
		return &driver.QuarantineError{RetryAfter: free}
	}
	told := *busy
	told.Key, told.Note, told.RetryAfter = h.Key.Name, told.Note[len(signature(told.Note)):], free
	if nodes < v.quorum && !busy.Completed { // nobody is known to have a majority
		told.RetryAfter = min(free, v.timeout/10)
		// Of several who have come at once one goes on, and the others leave their nodes to it.
		v.again = cmp.Or(cmp.Compare(len(v.fences), nodes), cmp.Compare(h.Note, busy.Note)) > 0
	}
	return &told
}

// signed returns h with a few digits of its owner before its note, by which the answers of several nodes about one holder are seen
// to be about one. They are taken off before anybody is shown the note.
func signed(h driver.Hold) driver.Hold {
	h.Note = h.Owner[:8] + "~" + h.Note
	return h
}

func signature(note string) string { return note[:min(9, len(note))] }

// Extend implements driver.Backend. A node that does not have the hold, as after a restart, is given it again once a majority has
// said that it stands. So it moves with the nodes, and does not come back when its majority is gone.
func (r *RedLock) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := r.refuses(h); err != nil {
		return driver.Grant{}, err
	}
	return driver.Grant{Fence: h.Fence}, r.extend(ctx, signed(h))
}

func (r *RedLock) extend(ctx context.Context, h driver.Hold) error {
	r.look(often)
	h.Turn = ""
	stands, decided := false, make(chan struct{})
	q := r.ask(h.Owner, r.patience(h), func(m *member) (a answer) {
		if a.grant, a.err = m.Extend(ctx, h); errors.Is(a.err, driver.ErrLost) {
			a.then = func() { // before a release that has been asked for meanwhile: nobody would take it from there again
				if <-decided; stands {
					r.regain(ctx, m, h, h.Fence)
				}
			}
		}
		return a
	})
	_, _, err := q.held()
	stands = err == nil
	close(decided)
	return err
}

// Release implements driver.Backend. When a majority has answered, those are told again that have not; and, if a node has left
// something unanswered of late, those that did not have what it had, for what was asked of them before may still be on its way. After
// an ErrUnavailable the caller tells all of them again.
//
// Work is completed once a majority remembers that. Who asks for the key then needs one of those nodes, and is told. The nodes that
// did not have the hold are to remember it too, so that it takes a majority's losses of memory until the work is done again.
func (r *RedLock) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	if r.invalid != nil {
		return false, r.invalid
	}
	h = signed(h)
	kept := time.Now().Add(after.Keep)
	q := r.ask(h.Owner, r.patience(h), func(m *member) (a answer) {
		after := after
		if after.Keep > 0 {
			after.Keep = max(time.Until(kept), time.Millisecond) // the node may have been busy with older questions for long
		}
		a.others, a.err = m.Release(ctx, h, after)
		return a
	})
	held, lost, err := q.held()
	if held > 0 && after.Keep == 0 && silent(err) && held+lost >= r.quorum {
		err = nil // nodes that had it are silent, and others may have the key without them
	}
	if silent(err) {
		return q.others, err
	}
	again := after
	again.Late = after.Late || err == nil && after.Keep > 0
	missed := func(said error) bool {
		return silent(said) || err == nil && said != nil && (after.Keep > 0 || r.unanswered())
	}
	q.settle(missed, func(m *member, _ error) { m.release(ctx, h, again, kept, 2) })
	return q.others, err
}

// unanswered tells whether a node has left something unanswered that it may still carry out.
func (r *RedLock) unanswered() bool { return time.Since(time.Unix(0, r.gap.Load())) < time.Minute }

// held returns how many nodes have the hold and how many do not, and an error unless a majority has it. It comes back as soon as
// that is settled.
func (q *question) held() (held, lost int, err error) {
	why := driver.ErrGone
	for {
		a := q.next()
		if a == nil {
			return held, lost, q.unavailable()
		}
		q.others = q.others || a.others
		switch {
		case a.err == nil:
			held++
		case errors.Is(a.err, driver.ErrLost):
			lost++
			if errors.Is(a.err, driver.ErrTaken) {
				why = driver.ErrTaken
			}
		}
		switch {
		case held >= q.quorum:
			return held, lost, nil
		case lost > len(q.nodes)-q.quorum:
			return held, lost, why
		}
	}
}
