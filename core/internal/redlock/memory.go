package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Node is one of the stores that a RedLock stands on, and what it says of its own memory.
//
// Its Name tells it apart from the others, such as "10.0.0.7:6379". Its Acquire looks at its memory after it has granted a hold: if
// that was lost, and nobody has enrolled it since, the error is ErrForgot, and as long as its quarantine lasts it is a
// *driver.QuarantineError. The node keeps the hold all the same.
type Node interface {
	driver.Backend
	driver.Inspector

	// Recall asks the node for its memory. One that has lost it begins a new life with this.
	Recall(ctx context.Context) (Memory, error)

	// Enrol has a node that has lost its memory grant holds again once the quarantine has passed. It does nothing if the node has
	// been enrolled since it was seen, or has begun another life.
	Enrol(ctx context.Context, seen Memory, quarantine time.Duration) error
}

// Memory is what a node says of its memory.
type Memory struct {
	Server     string        // the same for two nodes if they are one server
	Life       string        // another one each time that the node has lost its memory
	Enrolled   bool          // in this life
	Quarantine time.Duration // what is left of it
	Clock      time.Time
}

// ErrForgot: the node has lost its memory, and was not enrolled since.
var (
	ErrForgot  = fmt.Errorf("%w: the node has lost its memory", driver.ErrUnavailable)
	errUnknown = fmt.Errorf("%w: %w", driver.ErrUnsent, ErrForgot)
)

// unseen is errUnknown for a node that has not said anything yet, and reads like the reason for that.
type unseen struct{ error }

func (u unseen) Is(target error) bool { return errors.Is(errUnknown, target) }
func (u unseen) Unwrap() error        { return u.error }

// take asks a node for a hold, and has the nodes looked at when it has forgotten others.
func (r *RedLock) take(ctx context.Context, m *member, h driver.Hold) (a answer) {
	asked := time.Now()
	if m.known.Load() {
		a.grant, a.err = m.Acquire(ctx, h)
	} else if a.err = errUnknown; m.silence.Load() != nil {
		a.err = unseen{*m.silence.Load()}
	}
	switch {
	case errors.Is(a.err, ErrForgot):
		r.look(soon)
	case silent(a.err) && !errors.Is(a.err, driver.ErrUnsent), a.grant.Repeated:
		r.gap.Store(time.Now().UnixNano())
	}
	if a.err != nil {
		r.notFree(h.Key, m, asked, a.err)
	}
	return a
}

// How long ago the nodes may have been looked at: when one has lost its memory, and when nothing is known of that. They are not to
// lose it all, one after the other, without anybody seeing it, for that would look like their first start.
const soon, often = 100 * time.Millisecond, 5 * time.Second

// look is one at the memories of all nodes.
type look struct {
	began time.Time
	ended bool          // guarded by RedLock.mu
	over  chan struct{} // closed then
	err   error
}

// look has the nodes enrolled in the background, unless that is under way or was begun within the pause.
func (r *RedLock) look(pause time.Duration) *look {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.looked; l != nil && (!l.ended || time.Since(l.began) < pause) {
		return l
	}
	l := &look{began: time.Now(), over: make(chan struct{})}
	r.looked = l
	go func() {
		defer close(l.over)
		l.err = r.enrol()
		r.tellClocks()
		r.mu.Lock()
		defer r.mu.Unlock()
		l.ended = true
	}()
	return l
}

// enrol lets nodes that have lost their memory grant holds again: after every hold that they may have forgotten has run out, or at
// once if there cannot be any, for all nodes are in the same state.
//
// That none of those that answer remembers anything is not enough, for a hold may stand on the others. Nor is it enough to have seen
// each without memory once, for the first may have been enrolled, and have granted a hold, before the last forgets that. Seen twice
// in the same life, all were without memory at the moment in between. Enrol leaves alone what has happened since.
func (r *RedLock) enrol() error {
	var before []answer
	for looks := 1; ; looks++ {
		seen, lost, err := r.recall()
		quarantine := r.maxTTL + r.maxTTL/50 + 10*time.Millisecond // by the node's clock, and holds run by those of others
		if len(lost) == len(r.nodes) && slices.EqualFunc(before, seen, sameLife) && !r.strict {
			quarantine = 0
		} else if len(lost) > 0 && looks < 3 { // another process may be in the midst of a first start
			time.Sleep(soon / 2)
			before = seen
			continue
		}
		var all sync.WaitGroup
		for _, i := range lost {
			all.Go(func() { _ = r.nodes[i].Enrol(context.Background(), seen[i].memory, quarantine) })
		}
		all.Wait()
		return err
	}
}

func sameLife(a, b answer) bool { return a.memory.Life == b.memory.Life }

// recall asks all nodes for their memory, and returns which have lost it. The error names two that are one server; the second is
// not asked for holds then.
func (r *RedLock) recall() (seen []answer, lost []int, err error) {
	seen = r.ask(driver.NewOwner(), 4*r.timeout, func(m *member) (a answer) { // there may be connections to open
		began := time.Now()
		a.report = &report{}
		if a.memory, a.err = m.Recall(context.Background()); a.err == nil {
			m.offset.Store(int64(a.memory.Clock.Sub(began) - time.Since(began)/2))
		}
		return a
	}).all()
	servers := map[string]int{}
	for i, a := range seen {
		if a.err != nil {
			r.nodes[i].silence.Store(&a.err)
			if !silent(a.err) {
				r.nodes[i].known.Store(true) // and will say why not to whoever asks it for a hold
			}
			continue
		}
		if !a.memory.Enrolled {
			lost = append(lost, i)
		}
		first, twice := servers[a.memory.Server]
		if !twice {
			servers[a.memory.Server] = i
		} else {
			err = fmt.Errorf("%w: RedLock: nodes %d and %d are the same server, %s", driver.ErrInvalidOption, first, i, r.nodes[i].Name())
		}
		r.nodes[i].known.Store(!twice)
	}
	return seen, lost, err
}

// tellClocks reports how far the nodes' clocks are from this process's.
func (r *RedLock) tellClocks() {
	r.mu.Lock()
	tells := r.tells
	r.mu.Unlock()
	for _, m := range r.nodes {
		for _, tell := range tells {
			if m.known.Load() {
				tell(driver.ClockOffset{Backend: r.Name(), Node: m.Name(), Offset: time.Duration(m.offset.Load())})
			}
		}
	}
}
