package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// question is one that all nodes are asked at once, about one hold. It is decided by those that answer in time; settle sees to
// what the others do later.
type question struct {
	*RedLock
	owner   string
	limit   *time.Timer
	answers []answer // by node
	in      chan int // the nodes that have answered

	heard  [mostNodes]bool // whose answers may be read by who has asked
	silent int             // how many others there are
	others bool            // somebody is in line for the key, by the word of a node
}

type answer struct {
	grant   driver.Grant
	others  bool
	*report // for Inspect and recall only: room for it in each answer is a sixth of what a lock allocates
	err     error
	then    func() // what else is to be done at the node before anything that is asked later; nil: nothing
}

// report is what a node says of a key and of itself.
type report struct {
	info   driver.Info
	memory Memory
}

var (
	errSilent = fmt.Errorf("%w: no answer in time", driver.ErrUnavailable)
	errBehind = fmt.Errorf("%w: too much is under way there", driver.ErrUnsent)
)

// ask has do done at every node, in the order of what is asked about the owner, and waits so long for an answer.
func (r *RedLock) ask(owner string, patience time.Duration, do func(m *member) answer) *question {
	n := len(r.nodes)
	q := &question{RedLock: r, owner: owner, limit: time.NewTimer(min(patience, driver.TripLimit/2)), silent: n,
		answers: make([]answer, n), in: make(chan int, n)}
	r.mu.Lock() // all nodes are asked in one order
	defer r.mu.Unlock()
	for i, m := range r.nodes {
		asked := m.do(owner, func() {
			a := do(m)
			if !silent(a.err) {
				m.quiet.Store(false)
			}
			q.answers[i] = a
			q.in <- i
			if a.then != nil {
				a.then()
			}
		})
		if !asked {
			q.answers[i].err = errBehind
			q.in <- i
		}
	}
	return q
}

// patience is how long a node is waited for that is asked about h.
func (r *RedLock) patience(h driver.Hold) time.Duration { return min(r.timeout, h.TTL/4) }

// next waits for one more answer. Nil: there is none, or not in time, and none is to be waited for again.
func (q *question) next() *answer {
	if q.silent == 0 {
		return nil
	}
	select {
	case i := <-q.in:
		q.heard[i] = true
		q.silent--
		return &q.answers[i]
	case <-q.limit.C:
		return nil
	}
}

// all returns what has been answered when all nodes have, or the time is over.
func (q *question) all() []answer {
	for q.next() != nil {
	}
	return q.soFar()
}

func (q *question) soFar() []answer {
	all := slices.Repeat([]answer{{err: errSilent}}, len(q.nodes))
	for i := range all {
		if q.heard[i] {
			all[i] = q.answers[i]
		}
		all[i].report = cmp.Or(all[i].report, &report{})
	}
	return all
}

// settle has do done at each node whose answer is such, or turns out to be.
func (q *question) settle(such func(err error) bool, do func(m *member, err error)) {
	for i, m := range q.nodes {
		if !q.heard[i] || such(q.answers[i].err) {
			m.do(q.owner, func() {
				if err := q.answers[i].err; such(err) {
					do(m, err)
				}
			})
		}
	}
}

// unavailable says why there is no majority, where nobody is known to hold the key. What most nodes refuse for one reason that does
// not pass by itself, the RedLock refuses for that.
func (q *question) unavailable() error {
	var whys noMajority
	for i, a := range q.soFar() {
		if a.err != nil {
			whys = append(whys, fmt.Errorf("%s: %w", q.nodes[i].Name(), a.err))
		}
	}
	for _, reason := range []error{driver.ErrConflict, driver.ErrDenied, driver.ErrClosed} {
		same := slices.DeleteFunc(slices.Clone(whys), func(why error) bool { return !errors.Is(why, reason) })
		if len(same) > len(q.nodes)-q.quorum {
			return same[0]
		}
	}
	return whys
}

// noMajority is an ErrUnavailable with the reasons of some nodes. What those mean for a lock they mean at their nodes only.
type noMajority []error

func (n noMajority) Error() string {
	return fmt.Sprintf("%v: no majority of the nodes: %v", driver.ErrUnavailable, errors.Join(n...))
}

func (n noMajority) Is(target error) bool { return target == driver.ErrUnavailable }

func (n noMajority) As(target any) bool {
	switch target.(type) {
	case **driver.NotAcquiredError, **driver.QuarantineError:
		return false
	}
	return errors.As(errors.Join(n...), target)
}
