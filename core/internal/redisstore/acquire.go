package redisstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// Acquire implements driver.Backend.
func (s *Store) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, _, err := s.AcquireAnd(ctx, h, nil)
	return grant, err
}

// AcquireAnd is Acquire with commands that the server carries out behind it, on the same connection. They are returned with a grant.
// Callers that meet share them, so all have to give the same check, and none with h.Replicas.
func (s *Store) AcquireAnd(ctx context.Context, h driver.Hold, check func() []redis.Cmder) (grant driver.Grant, checks []redis.Cmder, err error) {
	r := requestFor(ctx, h)
	r.check = check
	if h.Replicas > 0 {
		grant, err = s.acquireReplicated(r, h)
	} else {
		grant, err = s.acquire(r, h)
	}
	grant.Repeated = r.replyLost
	if err == nil {
		return grant, r.checks, nil
	}
	if errors.Is(err, driver.ErrDenied) || errors.Is(err, driver.ErrConflict) {
		_, _ = s.Release(ctx, h, driver.After{}) // it failed halfway, and such errors look as if nothing had been done
	}
	return grant, nil, err
}

func (s *Store) acquire(r *request, h driver.Hold) (grant driver.Grant, err error) {
	second := r.deadline.Unix()
	if s.isBatchable(h) && !h.Fair && h.Turn == "" && s.ahead.Load() != second {
		if grant, err = s.acquireWithSetNX(r, h); err != errNeedsScript {
			return grant, err
		}
	}
	r.batch = single
	reply, err := s.scripts.acquire.run(&s.router, r, h.Kind.String(), h.Limit, h.Turn, h.Fair, h.Join, s.rank, s.nodes)
	if err != nil {
		return grant, err
	}
	if reply.text(0) == "refused" {
		return grant, notAcquired(h.Key, reply.text(1), reply.number(2))
	}
	grant.Fence, grant.Ahead = reply.number(1), reply.number(2) > 0
	if grant.Ahead {
		s.ahead.Store(second)
	}
	if reply.text(0) == "held" && grant.Fence <= 0 && h.Join == "" {
		reply = nil // a grant without a fence is no answer of our script
	}
	return grant, reply.status(r)
}

// take asks for an exclusive hold in plain commands, which need no script. They are not atomic, and need not be: whoever has the key from
// SET on still has it when MGET reads it, and earlier holders have saved their last fence by then.
func (s *Store) acquireWithSetNX(r *request, h driver.Hold) (grant driver.Grant, err error) {
	if s.router.cluster != nil && s.router.master(r.keys) == nil {
		return grant, errNeedsScript // TIME has to go where the rest does
	}
	r.action, r.batch = setNX{}, acquisitions
	if !s.router.counterKnown.Load() { // some proxies let an MGET cross slots and no script: others may have learnt to use this counter
		r.args = []any{r.keys.counter(true)}
	}
	if err = s.router.send(r); err == nil {
		grant, err = readSetNX(r, h.Key)
	}
	switch {
	case err == nil, err == errNeedsScript, errors.Is(err, driver.ErrNotAcquired):
		return grant, err
	case s.router.mayHaveMoved(err):
		return grant, errNeedsScript
	}
	return grant, s.router.classifyError(r, err)
}

// taking is the action that takes locks: a SET for each, one TIME, one MGET of them and the fence counter, and a PTTL for each.
type setNX struct{}

func (setNX) add(pipeline []redis.Cmder, requests []*request) []redis.Cmder {
	first := requests[0]
	mget, ttl := append(make([]any, 0, len(requests)+2), "MGET"), any(first.ttl)
	for _, r := range requests {
		lock := any(r.keys.lock)
		pipeline, mget = append(pipeline, redis.NewStatusCmd(r.ctx, "SET", lock, r.value, "NX", "PX", ttl)), append(mget, lock)
	}
	mget = append(mget, first.counter)
	for _, r := range requests {
		mget = append(mget, r.args...)
	}
	pipeline = append(pipeline, redis.NewTimeCmd(first.ctx, "TIME"), redis.NewStringSliceCmd(first.ctx, mget...))
	for _, lock := range mget[1 : 1+len(requests)] {
		pipeline = append(pipeline, redis.NewIntCmd(first.ctx, "PTTL", lock))
	}
	return pipeline
}

// taken returns what the replies to taking mean for r.
func readSetNX(r *request, key driver.Key) (grant driver.Grant, err error) {
	n := r.batchSize
	set, left := r.commands[r.index].Err(), r.commands[n+2+r.index].(*redis.IntCmd)
	clock, found := r.commands[n].(*redis.TimeCmd), r.commands[n+1].(*redis.StringSliceCmd)
	r.keySet = set == nil
	err = cmp.Or(clock.Err(), left.Err())
	if err == nil && set != redis.Nil && left.Val() <= 0 { // else somebody has the key, which a full server tells all the same
		err = set
	}
	if err == nil && n == 1 && !isCrossSlot(found.Err()) {
		err = found.Err()
	}
	if err != nil || found.Err() != nil || len(found.Val()) <= n {
		return grant, cmp.Or(err, errNeedsScript)
	}
	now, value := clock.Val().UnixMicro(), found.Val()[r.index]
	ahead := slices.ContainsFunc(found.Val()[n:], func(counter string) bool {
		last, err := strconv.ParseInt(cmp.Or(counter, "0"), 10, 64)
		return err != nil || last >= now
	})
	switch {
	case value == r.value && r.keySet && !ahead:
		return driver.Grant{Fence: now}, nil
	case value != "" && value != r.value && left.Val() > 0:
		return grant, notAcquired(key, value, left.Val())
	}
	return grant, errNeedsScript
}

// errUnclear: plain commands do not tell, so the script has to look. The key has just become free, or is held by several, or by an
// earlier try; or the fence counter is ahead of the clock, and must be saved before the next fence is handed out; or MGET was refused,
// perhaps because of another's key.
var errNeedsScript = errors.New("unclear")

// replicate is acquire for a hold that counts only when replicas have it too. The server is asked to wait for them on the same
// connection, since WAIT is about what was written there. When too few have it in time, the hold is left to the engine's undo.
func (s *Store) acquireReplicated(r *request, h driver.Hold) (driver.Grant, error) {
	if s.router.cluster != nil { // the client as a whole would send WAIT anywhere, so the master has to be known
		_ = s.router.do(r, redis.NewIntCmd(r.ctx, "EXISTS", r.keys.lock))
		r.redirected = false
	}
	r.wait = h.ReplicaTimeout
	have := redis.NewIntCmd(r.ctx, "WAIT", h.Replicas, millis(h.ReplicaTimeout))
	r.check = func() []redis.Cmder { return []redis.Cmder{have} }
	grant, err := s.acquire(r, h)
	r.keySet = true
	if err != nil {
		return grant, err
	}
	if err = have.Err(); err == nil && have.Val() < int64(h.Replicas) {
		err = fmt.Errorf("%d of %d replicas have the lock after %v", have.Val(), h.Replicas, h.ReplicaTimeout.Round(time.Millisecond))
	}
	if err != nil {
		return driver.Grant{}, s.router.classifyError(r, err)
	}
	return grant, nil
}
