package redisstore

import (
	"context"
	"slices"
	"sync"
	"time"
)

// errHookUsesContext refuses a hook that takes, for example, the tenant from the context. No
// transport can make that safe. Renewals run under other contexts, and the engine would queue all
// tenants under one key and pass the lock and the result of one to the next.
var errHookUsesContext = unsafeClient("a hook of the Redis client rewrites keys depending on the context, " +
	"which would mix up the locks of different callers: use a client without that hook, and put its prefix into the key")

// examineHooks makes rt.hooks known, and returns an error if they would treat r differently.
func (rt *router) examineHooks(r *request) error {
	if !rt.hooksKnown.Load() {
		rt.detectOnce.Do(func() {
			rt.detected, rt.dryRunKey = make(chan struct{}), r.keys.companion(neverStored)
			go rt.learnHooks(r.ctx)
		})
		if !awaitClose(rt.detected, r.deadline) {
			return errAbandoned
		}
	}
	return rt.checkUnseenValues(r)
}

// learnHooks runs the first dry run, with the context of the first caller.
func (rt *router) learnHooks(ctx context.Context) {
	defer close(rt.detected)

	recorder := &lookupRecorder{Context: ctx}
	rt.hooks = rt.dryRun(recorder)
	if rt.hooks.rewritesKeys && !rt.hooks.sameAs(rt.dryRun(context.Background())) {
		rt.hooks.err = errHookUsesContext
	}
	if missing := recorder.missingKeys(); len(missing) > 0 {
		rt.unseenValues.Store(&missing)
	}
	rt.hooksKnown.Store(true)
}

// checkUnseenValues repeats the dry run if the context of r has a value that the hooks look up and
// earlier callers lacked. A value that changes nothing, such as a trace, is not checked again.
func (rt *router) checkUnseenValues(r *request) error {
	unseen := rt.unseenValues.Load()
	if unseen == nil {
		return nil
	}
	ctx := r.ctx
	isSet := func(key any) bool { return ctx.Value(key) != nil }
	if !slices.ContainsFunc(*unseen, isSet) {
		return nil
	}

	var effect hookEffect
	done := make(chan struct{})
	go func() {
		defer close(done)
		effect = rt.dryRun(ctx)
	}()
	if !awaitClose(done, r.deadline) {
		return errAbandoned
	}
	if !effect.sameAs(rt.hooks) {
		return errHookUsesContext
	}

	rest := slices.DeleteFunc(slices.Clone(*unseen), isSet)
	rt.unseenValues.CompareAndSwap(unseen, &rest)
	return nil
}

// dryRun returns the effect of the hooks under the values of ctx.
func (rt *router) dryRun(ctx context.Context) hookEffect {
	return recoverHookPanic(func() hookEffect { return rt.detectHooks(context.WithoutCancel(ctx), rt.dryRunKey) })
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
