package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
)

// user is a goroutine that uses locks in every supported way.
type user struct {
	*world
	name    string
	process *process
	locks   *core.Locks
	rand    *rand.Rand
}

// request describes a call of Acquire.
type request struct {
	key       string
	kind      core.Kind
	limit     int
	fair      bool
	ordered   bool // all callers of the key use one engine and the same options
	wait, ttl time.Duration
	renew     bool
	maxHold   time.Duration // WithMaxHold; 0: without
	job       string        // WithFingerprint
	leave     time.Duration // when the caller gives up; 0 for never
}

func (a request) String() string {
	text := fmt.Sprintf("%v, TTL %v", a.kind, a.ttl)
	for _, part := range []struct {
		is   bool
		text string
	}{
		{a.limit > 0, fmt.Sprint("limit ", a.limit)}, {a.fair, "fair"}, {!a.renew, "not renewed"}, {a.job != "", "for " + a.job},
		{a.maxHold > 0, fmt.Sprint("for at most ", a.maxHold)}, {a.wait == core.Forever, "waits"},
		{a.wait > 0 && a.wait < core.Forever, fmt.Sprint("waits for ", a.wait)}, {a.leave > 0, fmt.Sprint("leaves after ", a.leave)},
	} {
		if part.is {
			text += ", " + part.text
		}
	}
	return text
}

func (a request) options() []core.Option {
	opts := []core.Option{core.WithTTL(a.ttl), core.WithWait(a.wait), core.WithFingerprint(a.job)}
	switch a.kind {
	case core.Shared:
		opts = append(opts, core.WithShared())
	case core.Limited:
		opts = append(opts, core.WithLimit(a.limit))
	}
	if a.fair {
		opts = append(opts, core.WithFair())
	}
	if !a.renew {
		opts = append(opts, core.WithoutRenewal())
	}
	if a.maxHold > 0 {
		opts = append(opts, core.WithMaxHold(a.maxHold))
	}
	return opts
}

// claims is a Locker that reports its calls to the checker. It serves one use of one or more keys.
type claims struct {
	*user
	request
	began time.Time
	all   []*claim
}

func (u *user) claims(a request) *claims { return &claims{user: u, request: a, began: time.Now()} }

// claimKey is the context key under which the Tracer finds the *claim of an Acquire.
type claimKey struct{}

// Acquire implements core.Locker.
func (c *claims) Acquire(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
	a := c.request
	if a.key = key; a.wait < core.Forever {
		a.wait = max(0, a.wait-time.Since(c.began)) // the wait is for all keys together
	}
	if a.leave > 0 {
		a.leave = max(1, a.leave-time.Since(c.began))
	}
	claim := c.checker.beforeAcquire(c.user, a)
	lease, err := c.locks.Acquire(context.WithValue(ctx, claimKey{}, claim), key, append(c.options(), opts...)...)
	if err != nil {
		c.checker.onRefused(claim, err)
		return nil, err
	}
	c.checker.onAcquired(claim, lease)
	c.all = append(c.all, claim)
	return lease, nil
}

// release reports a release, which completes the keys for keep, to the checker.
func (c *claims) release(keep time.Duration, release func() error) {
	for _, claim := range c.all {
		c.checker.beforeRelease(claim, keep)
	}
	err := release()
	for _, claim := range c.all {
		c.checker.afterRelease(claim, err, keep)
	}
}

func (u *user) run() {
	for u.process.ctx.Err() == nil && !u.checker.over() {
		u.act()
		if u.chance(0.7) {
			u.idle(u.randomDuration(20 * time.Millisecond))
		} else if u.chance(0.3) {
			u.idle(u.randomDuration(3 * u.pause))
		}
	}
}

func (u *user) chance(p float64) bool { return u.rand.Float64() < p }

// randomDuration returns a duration that is usually less than d, and sometimes far more.
func (u *user) randomDuration(d time.Duration) time.Duration {
	return time.Duration(float64(d) * u.rand.ExpFloat64() * u.rand.Float64())
}

func (u *user) idle(d time.Duration) {
	select {
	case <-time.After(d):
	case <-u.process.ctx.Done():
	}
}

func (u *user) act() {
	u.resume()
	switch a := u.randomRequest(); {
	case u.chance(u.forces):
		u.force(a.key)
	case u.chance(0.05):
		u.once(a)
	case u.chance(0.05):
		u.holdAll(a)
	case !u.redlock && u.chance(u.kinds/50):
		u.runWorkerPool()
	case u.chance(u.bursts):
		u.burst(a)
	default:
		u.hold(a)
	}
}

func (u *user) randomRequest() request {
	a := request{key: u.keyName(u.rand.IntN(u.keys)), ttl: u.ttl, renew: !u.chance(0.1)}
	if u.chance(0.1) {
		a.ttl = u.ttl * time.Duration(1+u.rand.IntN(5))
	}
	if u.chance(0.05) {
		a.maxHold = time.Millisecond + u.randomDuration(u.ttl)
	}
	if u.chance(0.05) {
		a.job = []string{"one thing", "another"}[u.rand.IntN(2)]
	}
	if u.redlock {
		if u.chance(u.kinds) {
			a.kind = core.Shared
		}
	} else if u.chance(u.kinds) {
		switch u.rand.IntN(3) {
		case 0:
			a.kind = core.Shared
		case 1:
			a.kind, a.limit = core.Limited, 1+u.rand.IntN(3)
		}
		a.fair = u.chance(0.3)
	}
	switch {
	case u.chance(0.3): // does not wait
	case u.chance(0.3):
		a.wait = u.randomDuration(10 * time.Millisecond)
	case u.chance(0.5):
		a.wait = u.randomDuration(5 * time.Second)
	default:
		a.wait = core.Forever
	}
	if u.chance(0.2) {
		a.leave = 1 + u.randomDuration(10*time.Millisecond)
	}
	return a
}

func (*user) keyName(i int) string { return fmt.Sprint("key", i) }

// callContext returns the context for a call that its caller may abandon.
func (u *user) callContext(a request) (context.Context, context.CancelFunc) {
	if a.leave > 0 {
		return context.WithTimeout(u.process.ctx, a.leave)
	}
	return u.process.ctx, func() {}
}

// hold takes a lease, works under it and releases it.
func (u *user) hold(a request) {
	ctx, cancel := u.callContext(a)
	defer cancel()
	c := u.claims(a)
	lease, err := c.Acquire(ctx, a.key)
	if err != nil {
		return
	}
	u.work(c.all[0])
	canTransfer := u.kinds > 0 && !u.redlock && a.kind != core.Limited
	if canTransfer && u.chance(0.05) && u.transfer(c.all[0]) {
		return
	}
	keep := time.Duration(0)
	if u.chance(0.02) {
		keep = u.randomDuration(time.Second)
	}
	c.release(keep, func() error { return lease.ReleaseAfter(ctx, keep) })
}

func (u *user) work(c *claim) {
	ctx := u.process.ctx
	wait := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		case <-c.lease.Context().Done():
		}
	}
	switch {
	case u.chance(u.long):
		wait(u.randomDuration(time.Minute))
	case u.chance(0.3): // nothing
	case u.chance(0.6):
		wait(u.randomDuration(5 * time.Millisecond))
	case u.chance(0.5):
		wait(u.randomDuration(c.ttl))
	case u.chance(0.1):
		u.extend(c, min(core.MaxTTL, u.randomDuration(20*c.ttl)))
		wait(u.randomDuration(3 * c.ttl)) // a loss must be noticed although the deadline is far away
	case u.chance(0.5):
		for range 1 + u.rand.IntN(5) {
			ttl := u.randomDuration(c.ttl)
			u.extend(c, ttl)
			wait(ttl / 2)
		}
		wait(u.randomDuration(3 * c.ttl))
	case u.chance(0.5):
		inner, err := u.locks.Acquire(c.lease.Context(), c.key, core.WithTTL(c.ttl))
		if err == nil {
			wait(u.randomDuration(c.ttl))
			inner.Release(ctx)
		}
	default:
		wait(u.randomDuration(5 * c.ttl))
	}
}

func (u *user) extend(c *claim, ttl time.Duration) {
	called, ttl := time.Now(), max(core.MinTTL, ttl)
	if err := c.lease.Extend(u.process.ctx, ttl); err == nil {
		u.checker.onExtended(c, called, ttl)
	}
}

// holdAll takes several keys together.
func (u *user) holdAll(a request) {
	ctx, cancel := u.callContext(a)
	defer cancel()
	c := u.claims(a)
	leases, err := core.AcquireAll(ctx, c, []string{u.keyName(2), u.keyName(0), u.keyName(1)})
	if err != nil {
		c.release(0, func() error { return nil }) // AcquireAll did it
		return
	}
	u.idle(u.randomDuration(5 * time.Millisecond))
	c.release(0, func() error {
		leases.Release(ctx)
		return nil // its error does not say which key failed
	})
}

// burst starts many callers at once that neither conflict nor wait.
func (u *user) burst(a request) {
	a.kind, a.limit, a.fair, a.wait, a.maxHold, a.job, a.leave = core.Shared, 0, false, 0, 0, "", 0
	if !u.redlock && u.chance(0.5) {
		a.kind, a.limit = core.Limited, 1000
	}
	var all sync.WaitGroup
	for range 1 + u.rand.IntN(300) {
		all.Go(func() {
			c := u.claims(a)
			if lease, err := c.Acquire(u.process.ctx, "burst"); err == nil {
				time.Sleep(time.Millisecond)
				c.release(0, func() error { return lease.Release(u.process.ctx) })
			}
		})
	}
	all.Wait()
}

// runWorkerPool has workers share a semaphore. Each asks again as soon as it has returned its
// permit. The key is private to the engine, which must serve the workers in order of arrival.
func (u *user) runWorkerPool() {
	key := fmt.Sprintf("pool of %s%d", u.process.name, slices.Index(u.process.engines, u.locks))
	a := request{kind: core.Limited, limit: 2, wait: core.Forever, ttl: u.ttl, renew: true, ordered: true}

	var workers sync.WaitGroup
	for range 3 + u.rand.IntN(3) {
		work := 2*u.checker.roundTrip + u.randomDuration(10*time.Millisecond)
		workers.Go(func() {
			for range 3 {
				c := u.claims(a)
				if lease, err := c.Acquire(u.process.ctx, key); err == nil {
					u.idle(work)
					c.release(0, func() error { return lease.Release(u.process.ctx) })
				}
			}
		})
	}
	workers.Wait()
}

// force calls ForceRelease.
func (u *user) force(key string) {
	u.checker.onServerForce(u.process.ctx, key) // a fallback begins here
	var then time.Time
	err := u.locks.ForceRelease(context.WithValue(u.process.ctx, forcedAt{}, &then), key)
	if err == nil {
		u.idle(u.checker.slack()) // a lease granted just then has to check with the backend
		u.checker.afterForce(u, key, &then)
	}
}

// once calls Once, sometimes nested and sometimes failing.
func (u *user) once(a request) {
	const keep = 20 * time.Second
	const helperValue = 2
	a = request{key: fmt.Sprint("once", u.rand.IntN(2)), ttl: core.DefaultTTL, renew: true, wait: a.wait}
	c := u.claims(a)
	var r *run
	value, err := core.Once(u.process.ctx, c, a.key, keep, func(ctx context.Context) (int, error) {
		r = u.checker.onOnceStart(c.all[0])
		if u.chance(0.3) { // a helper that uses Once on the same key
			_, _ = core.Once(ctx, u.locks, a.key, keep, func(context.Context) (int, error) { return helperValue, nil })
		}
		u.idle(u.randomDuration(20 * time.Millisecond))
		r.expires = time.Now().Add(keep - keep/50) // the reply may be slow
		if u.chance(0.2) {
			return 0, errors.New("failed")
		}
		return 1, nil
	})
	if value == helperValue {
		u.checker.fail(a.key, "%s gets the value of a nested Once", u.name)
	}
	kept := time.Duration(0)
	if r != nil && err == nil {
		kept = keep
	}
	if r != nil {
		u.checker.onOnceEnd(r, err)
	}
	c.release(kept, func() error { return nil })
}
