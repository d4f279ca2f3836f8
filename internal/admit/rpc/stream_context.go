package rpc

import (
	"context"
	"sync"
	"time"
)

// streamContext is the context of a handler that starts before its stream is locked. It follows the
// stream's context at first, and the lease's context after the first message. A handler that took it
// early therefore finds the lease in it and is cancelled with the lease.
type streamContext struct {
	deadline time.Time // zero if there is none

	// ended provides the Done channel. It is cancelled, under mu, only after target has ended.
	ended context.Context
	end   context.CancelFunc

	mu        sync.Mutex
	target    context.Context
	stopWatch func() bool
}

func newStreamContext(target context.Context, deadline time.Time) *streamContext {
	c := &streamContext{deadline: deadline, target: target}
	c.ended, c.end = context.WithCancel(context.Background())
	c.stopWatch = c.watch(target)
	return c
}

func (c *streamContext) watch(target context.Context) (stop func() bool) {
	return context.AfterFunc(target, func() { _ = c.Err() }) // Err closes Done.
}

// follow switches to target. It returns false if c has already ended, which is final.
func (c *streamContext) follow(target context.Context) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.target.Err() != nil {
		return false
	}

	c.stopWatch()
	c.target, c.stopWatch = target, c.watch(target)
	return true
}

func (c *streamContext) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

func (c *streamContext) Done() <-chan struct{} { return c.ended.Done() }

func (c *streamContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()

	err := c.target.Err()
	if err != nil {
		c.end()
	}
	return err
}

func (c *streamContext) Value(key any) any {
	c.mu.Lock()
	target := c.target
	c.mu.Unlock()
	return target.Value(key)
}

// AfterFunc lets package context derive from c without starting a goroutine.
func (c *streamContext) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(c.ended, f) }
