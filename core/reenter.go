package core

import (
	"fmt"

	"github.com/latchkit/latchkit/core/driver"
)

// Re-entry follows the context: whoever runs under a lease may acquire its key again.

// reenter returns one more lease on a hold of the key under which the caller runs, or nil if there is none.
func (c *caller) reenter() (*Lease, error) {
	if c.outer == nil {
		return nil, nil
	}
	locks := c.locks
	locks.mu.Lock()
	defer locks.unlock()
	for outer := c.outer; outer != nil; outer = outer.outer {
		if outer.locks != locks || outer.released || outer.hold.Key != c.Key {
			continue
		}
		err := outer.check()
		if err == nil {
			err = c.within(outer.hold.Kind)
		}
		if err == nil && locks.closed {
			err = ErrClosed
		}
		if err != nil {
			return nil, err
		}
		c.story.Reentry = true
		return outer.hold.lease(c), nil
	}
	return nil, nil
}

// within refuses what cannot be had inside a hold of kind: a reader who waits for others to leave, himself among them,
// waits for ever.
func (c *caller) within(kind Kind) error {
	if kind == Exclusive || kind == c.Kind {
		return nil
	}
	return fmt.Errorf("%w: %s is held %v by this caller, which cannot become %v: release it first (%w)",
		ErrInvalidOption, driver.Quote(c.Key.Name), kind, c.Kind, &NotAcquiredError{Key: c.Key.Name})
}
