package core

import (
	"context"
	"fmt"
	"iter"

	"github.com/latchkit/latchkit/core/driver"
)

// Reentrancy follows the context: code that runs under a lease's context may acquire its key again.

// scope is the context value that lists the leases under which code runs, innermost first. Exactly
// one of lease and group is set. A scope is immutable.
type scope struct {
	lease *Lease
	group *MultiLease
	outer *scope
}

type scopeKey struct{}

// scopeOf returns the innermost scope of ctx, or nil.
func scopeOf(ctx context.Context) *scope {
	s, _ := ctx.Value(scopeKey{}).(*scope)
	return s
}

// anyKey makes scope.leases yield all leases. No lease has an empty key.
const anyKey = ""

// leases iterates over the leases on key in s and its outer scopes.
func (s *scope) leases(key string) iter.Seq[*Lease] {
	return func(yield func(*Lease) bool) {
		for s := s; s != nil; s = s.outer {
			if s.group != nil {
				for _, lease := range s.group.leasesOn(key) {
					if lease.Key() != "" && !yield(lease) {
						return
					}
				}
			} else if (key == anyKey || key == s.lease.Key()) && !yield(s.lease) {
				return
			}
		}
	}
}

// reenter returns another lease on the hold that the waiter's context has on its key. It returns
// nil and no error if there is no such hold.
func (w *waiter) reenter() (*Lease, error) {
	if w.outer == nil {
		return nil, nil
	}
	locks := w.locks
	locks.mu.Lock()
	defer locks.unlock()

	for outer := range w.outer.leases(w.Key.Name) {
		if outer.locks == locks && !outer.released && outer.hold.Key == w.Key {
			return w.reenterLocked(outer)
		}
	}
	return nil, nil
}

func (w *waiter) reenterLocked(outer *Lease) (*Lease, error) {
	if err := outer.checkHeldLocked(); err != nil {
		return nil, err
	}
	if err := w.checkNestedMode(outer.hold.Kind); err != nil {
		return nil, err
	}
	if w.locks.state != engineOpen {
		return nil, ErrClosed
	}

	w.trace.reentered = true
	return outer.hold.addLeaseLocked(w), nil
}

// checkNestedMode returns an error if the waiter's lock mode is impossible inside a hold of the
// given mode. A reader that waited to become a writer would be waiting for itself.
func (w *waiter) checkNestedMode(held Kind) error {
	if held == Exclusive || held == w.Kind {
		return nil
	}
	return fmt.Errorf("%w: this caller holds %s as %v and cannot change to %v: release it first (%w)",
		ErrInvalidOption, driver.Quote(w.Key.Name), held, w.Kind, &NotAcquiredError{Key: w.Key.Name})
}
