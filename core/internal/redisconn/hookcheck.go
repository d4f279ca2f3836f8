package redisconn

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// errHookUsesContext refuses a hook that takes, for example, the tenant from the context. No
// transport can make that safe. Renewals run under other contexts, and the engine would queue all
// tenants under one key and pass the lock and the result of one to the next.
var errHookUsesContext = unsafeClient("a hook of the Redis client rewrites keys depending on the context, " +
	"which would mix up the locks of different callers: use a client without that hook, and put its prefix into the key")

// hookCheck finds the effect of a client's hooks at the first request, and checks that it is the same
// for later ones.
type hookCheck struct {
	// detect runs a dry run. It is nil if the effect is known from the start.
	detect func(ctx context.Context, key string) hookEffect

	// effect may be read once known is set.
	effect hookEffect
	known  atomic.Bool

	once      sync.Once
	learned   chan struct{} // closed after the first dry run
	dryRunKey string
	// unseenValues are the context keys that the hooks look up, and that no dry run has had a value
	// for. It may be nil.
	unseenValues atomic.Pointer[[]any]
}

// rewritesKeys reports whether the client is known to rewrite keys.
func (c *hookCheck) rewritesKeys() bool { return c.known.Load() && c.effect.rewritesKeys }

// examine makes the effect known, and returns an error if the hooks would treat r differently.
func (c *hookCheck) examine(r *Request) error {
	if !c.known.Load() {
		c.once.Do(func() {
			c.learned, c.dryRunKey = make(chan struct{}), r.Builder.UnusedKey()
			go c.learn(r.Context)
		})
		if !awaitClose(c.learned, r.deadline) {
			return errAbandoned
		}
	}
	return c.checkUnseenValues(r)
}

// learn runs the first dry run, with the context of the first caller.
func (c *hookCheck) learn(ctx context.Context) {
	defer close(c.learned)

	recorder := &lookupRecorder{Context: ctx}
	c.effect = c.dryRun(recorder)

	// A second dry run without the caller's values shows whether the keys depend on them.
	if c.effect.rewritesKeys && !c.effect.sameAs(c.dryRun(context.Background())) {
		c.effect.err = errHookUsesContext
	}

	if missing := recorder.missingKeys(); len(missing) > 0 {
		c.unseenValues.Store(&missing)
	}
	c.known.Store(true)
}

// checkUnseenValues repeats the dry run if the context of r has a value that the hooks look up and
// earlier callers lacked. A value that changes nothing, such as a trace, is not checked again.
func (c *hookCheck) checkUnseenValues(r *Request) error {
	unseen := c.unseenValues.Load()
	if unseen == nil {
		return nil
	}
	ctx := r.Context
	isSet := func(key any) bool { return ctx.Value(key) != nil }
	if !slices.ContainsFunc(*unseen, isSet) {
		return nil
	}

	var effect hookEffect
	done := make(chan struct{})
	go func() {
		defer close(done)
		effect = c.dryRun(ctx)
	}()
	if !awaitClose(done, r.deadline) {
		return errAbandoned
	}
	if !effect.sameAs(c.effect) {
		return errHookUsesContext
	}

	rest := slices.DeleteFunc(slices.Clone(*unseen), isSet)
	c.unseenValues.CompareAndSwap(unseen, &rest)
	return nil
}

// dryRun returns the effect of the hooks under the values of ctx.
func (c *hookCheck) dryRun(ctx context.Context) hookEffect {
	return recoverHookPanic(func() hookEffect { return c.detect(context.WithoutCancel(ctx), c.dryRunKey) })
}

// recoverHookPanic calls detect. If a hook panics, it is assumed to rewrite keys.
func recoverHookPanic(detect func() hookEffect) (effect hookEffect) {
	defer func() {
		if recover() != nil {
			effect = hookEffect{rewritesKeys: true}
		}
	}()
	return detect()
}

func (e hookEffect) sameAs(other hookEffect) bool {
	return e.rewritesKeys == other.rewritesKeys && e.key == other.key
}

// awaitClose reports whether done was closed before the deadline.
func awaitClose(done <-chan struct{}, deadline time.Time) bool {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

// lookupRecorder is a context that records the keys for which it has no value.
type lookupRecorder struct {
	context.Context

	mu      sync.Mutex
	missing []any
}

func (c *lookupRecorder) Value(key any) any {
	if value := c.Context.Value(key); value != nil {
		return value
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.missing, key) {
		c.missing = append(c.missing, key)
	}
	return nil
}

func (c *lookupRecorder) missingKeys() []any {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.missing)
}
