package sim

import (
	"errors"
	"time"

	"github.com/latchkit/latchkit/core"
)

// job is a message with a transfer token. Its counters are guarded by checker.mu.
type job struct {
	from    *claim
	token   string
	expires time.Time // by the sender's clock

	deliveries, winners int
}

// transfer passes c's lock to whichever users take the job, which is delivered up to three times.
// It reports whether the lease was transferred.
func (u *user) transfer(c *claim) bool {
	ttl := core.MinTTL + min(u.randomDuration(u.ttl), u.ttl)
	j := &job{from: c, expires: time.Now().Add(ttl)}

	u.checker.beforeRelease(c, 0)
	var err error
	j.token, err = c.lease.Transfer(u.process.ctx, ttl)
	u.checker.afterTransfer(c, err, ttl)
	if err != nil {
		return false
	}

	_ = c.lease.Release(u.process.ctx)
	for range u.rand.IntN(4) {
		select {
		case u.checker.jobs <- j:
		default:
		}
	}
	return true
}

// resume handles a job, if one is queued.
func (u *user) resume() {
	var j *job
	select {
	case j = <-u.checker.jobs:
	default:
		return
	}

	a := request{key: j.from.key, kind: j.from.kind, job: j.from.job, ttl: u.ttl, renew: true}
	c := u.claims(a)
	c.all = []*claim{u.checker.beforeResume(u, a, j)}
	lease, err := u.locks.Resume(u.process.ctx, j.token, a.options()...)
	u.checker.afterResume(c.all[0], j, lease, err)
	if err != nil {
		return
	}

	u.checker.onAcquired(c.all[0], lease)
	u.work(c.all[0])
	if !u.chance(0.2) || !u.transfer(c.all[0]) {
		c.release(0, func() error { return lease.Release(u.process.ctx) })
	}
}

// afterTransfer checks the result of Transfer. The key may stay locked for ttl.
func (ck *checker) afterTransfer(c *claim, err error, ttl time.Duration) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.note(c.key, "%s has transferred it for %v: %v", c.name, ttl, err)
	if err == nil {
		// No wake-up announces the expiry, so a fair waiter finds it with its next heartbeat.
		const heartbeat = 350 * time.Millisecond
		ck.drop(c, time.Now().Add(ttl+ttl/50+heartbeat))
		return
	}

	mayHaveExpired := errors.Is(err, core.ErrLost) && (!c.renew || c.maxHold > 0)
	if !mayHaveExpired && ck.isUndisturbed(c) {
		ck.failLocked(c.key, "%s cannot transfer", c.name)
	}
}

// isUndisturbed reports whether nothing has happened that excuses a failure of c's lease.
func (ck *checker) isUndisturbed(c *claim) bool {
	return !c.process.dead && !c.process.closing && ck.healthySince(c.calledAt) && !ck.mayOverlap(c)
}

func (ck *checker) beforeResume(u *user, a request, j *job) *claim {
	c := ck.beforeAcquire(u, a)
	ck.mu.Lock()
	defer ck.mu.Unlock()
	j.deliveries++
	c.fence = j.from.lease.Fence() - 1 // a reader keeps its token
	return c
}

// afterResume checks that a token works once, and no more often than the server has released its
// parked hold. Only lost data, or late copies of two requests, bring a parked hold back.
func (ck *checker) afterResume(c *claim, j *job, lease *core.Lease, err error) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.note(c.key, "%s has resumed it: %v", c.name, err)

	if err != nil {
		ck.drop(c, time.Time{})
		ck.key(c.key).left[c.locks] = time.Now()

		// A fallback refuses the key while it still has a holder that was forced out.
		mayBeBlocked := c.fallback && !ck.truth.forced[c.key].IsZero()
		isFresh := j.deliveries == 1 && time.Until(j.expires) > c.ttl/50
		if isFresh && !mayBeBlocked && ck.isUndisturbed(j.from) && !c.process.dead && !c.process.closing {
			ck.failLocked(c.key, "%s cannot resume with a fresh token", c.name)
		}
		return
	}

	j.winners++
	releases := ck.truth.unparked[j.from.lease.Owner()]
	if j.winners > releases {
		ck.failLocked(c.key, "%s is winner number %d of one token", c.name, j.winners)
	}
	if lease.Kind() != c.kind || lease.Degraded() {
		ck.failLocked(c.key, "%s has resumed it as %v, degraded: %v", c.name, lease.Kind(), lease.Degraded())
	}
	isRevived := releases > 1 || c.calledAt.After(j.expires) && !ck.healthySince(j.from.calledAt)
	c.outdated = isRevived || ck.mayOverlap(j.from)
}

// onServerUnpark records that a server has released the parked hold that replaced owner's.
func (ck *checker) onServerUnpark(owner string) {
	ck.mu.Lock()
	defer ck.mu.Unlock()
	ck.truth.unparked[owner]++
}
