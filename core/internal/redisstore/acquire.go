package redisstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisconn"
)

// errNeedsScript means that plain commands could not decide an acquisition. The key has just become
// free, has several holders, or was set by an earlier attempt; or the fence counter is ahead of the
// clock and must be saved before the next token is issued; or a command was refused for a reason
// that may not apply to the script.
var errNeedsScript = errors.New("the script has to decide")

// Acquire implements [driver.Backend].
func (s *Store) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, _, err := s.AcquireAnd(ctx, h, nil)
	return grant, err
}

// AcquireAnd is like [Store.Acquire], and runs the commands that followUp returns afterwards, on the
// same connection. With a grant it returns them with their replies.
//
// Concurrent calls share one set of these commands, so they must all pass the same followUp, and
// must not set h.Replicas.
func (s *Store) AcquireAnd(ctx context.Context, h driver.Hold, followUp func() []redis.Cmder) (driver.Grant, []redis.Cmder, error) {
	r := requestFor(ctx, h)
	r.FollowUp = followUp
	r.WaitForReplicas(h.Replicas, h.ReplicaTimeout)
	if err := s.prepare(r); err != nil {
		return driver.Grant{}, nil, err
	}

	grant, err := s.acquire(r, h)
	if err == nil {
		s.router.NoteWrite()
		r.HadEffect = true
		if err = s.router.CheckReplicas(&r.Request, "the lock"); err != nil {
			grant = driver.Grant{} // the engine releases it
		}
	}

	// This is set with an error too, because a send without a reply may still arrive.
	grant.Repeated = r.ReplyLost()
	if err == nil {
		return grant, r.FollowUps(), nil
	}

	// A waiter that will not be notified of the release has to poll.
	if busy, ok := err.(*driver.NotAcquiredError); ok && !s.router.CanSubscribe() { //nolint:errorlint // it is never wrapped here
		busy.Silent = true
	}
	if errors.Is(err, driver.ErrDenied) || errors.Is(err, driver.ErrConflict) {
		// The engine takes these errors to mean that nothing was written, but the call may have failed
		// halfway.
		_, _ = s.Release(ctx, h, driver.After{})
	}
	return grant, nil, err
}

// acquire tries plain commands where they may be enough, and otherwise runs the script.
func (s *Store) acquire(r *request, h driver.Hold) (grant driver.Grant, err error) {
	second := r.Deadline().Unix()
	ignoresQueue := !h.Fair && h.Turn == ""
	clockIsUsable := !s.timeRefused.Load() && s.counterAheadAt.Load() != second
	if s.isBatchable(h) && ignoresQueue && clockIsUsable && !s.router.NeedsScript(&r.Request) {
		if grant, err = s.acquireWithSetNX(r, h); err != errNeedsScript {
			return grant, err
		}
	}

	var join any = ""
	if h.Join != "" {
		join, r.joins = redisconn.NewSecret([]byte(h.Join)), true
	}
	r.batch = single
	reply, err := s.run(s.scripts.acquire, r, h.Kind.String(), h.Limit, h.Turn, h.Fair, join, s.rank, s.nodes)
	if err != nil {
		return grant, err
	}
	if reply.status() == statusRefused {
		return grant, notAcquired(h.Key, reply.text(1), reply.number(2))
	}

	grant.Fence, grant.Ahead = reply.number(1), reply.number(2) > 0
	if grant.Ahead {
		s.counterAheadAt.Store(second)
	}
	if reply.status() == statusHeld && grant.Fence <= 0 && h.Join == "" {
		reply = nil // the script never grants without a token, so this is not its reply
	}
	return grant, reply.err(r)
}

// acquireWithSetNX acquires an exclusive lock with plain commands, which cost the server less than a
// script. They need not be atomic: a caller whose SET succeeded still holds the key when MGET reads
// the counter, and earlier holders have saved their last token by then.
func (s *Store) acquireWithSetNX(r *request, h driver.Hold) (grant driver.Grant, err error) {
	r.action, r.batch = setNX{}, acquisitions
	if !s.counterKnown.Load() {
		// Some proxies let MGET cross slots, but not a script. Other processes may then be using the
		// counter of this slot already.
		r.args = []any{r.keys.counter(true)}
	}

	s.chooseCounter(r)
	if err = s.router.Send(&r.Request); err == nil {
		grant, err = s.readSetNX(r, h.Key)
	}
	if err == nil || err == errNeedsScript || errors.Is(err, driver.ErrNotAcquired) {
		return grant, err
	}

	// On another node the script goes on, because it is one command and can follow a redirection.
	r.batch = single
	if s.router.Reroute(&r.Request, err) {
		return grant, errNeedsScript
	}
	return grant, s.router.ClassifyError(&r.Request, err)
}

// setNX is the action of acquireWithSetNX. For n requests its commands are n SETs, TIME, one MGET
// of the locks and the fence counters, and n PTTLs.
type setNX struct{}

func (setNX) appendCommands(commands []redis.Cmder, batch []*redisconn.Request) []redis.Cmder {
	first := requestOf(batch[0])
	ttl := any(first.ttl)
	mget := append(make([]any, 0, len(batch)+2), "MGET")
	for _, r := range batch {
		lock := any(r.Key)
		r.Command = redis.NewStatusCmd(r.Context, "SET", lock, r.Secret(), "NX", "PX", ttl)
		commands, mget = append(commands, r.Command), append(mget, lock)
	}
	mget = append(mget, first.counter)
	for _, r := range batch {
		mget = append(mget, requestOf(r).args...)
	}

	commands = append(commands, redis.NewTimeCmd(first.Context, "TIME"), redis.NewStringSliceCmd(first.Context, mget...))
	for _, lock := range mget[1 : 1+len(batch)] {
		commands = append(commands, redis.NewIntCmd(first.Context, "PTTL", lock))
	}
	return commands
}

// readSetNX returns what the replies to [setNX] mean for r. The commands were not atomic, so it
// grants or refuses only if they agree, and leaves all other cases to the script.
func (s *Store) readSetNX(r *request, key driver.Key) (grant driver.Grant, err error) {
	n := r.batchSize
	setErr := r.Command.Err()
	clock := r.commands[n].(*redis.TimeCmd)
	mget := r.commands[n+1].(*redis.StringSliceCmd)
	pttl := r.commands[n+2+r.index].(*redis.IntCmd)
	r.HadEffect = setErr == nil

	// A full server refuses SET, but still shows who holds the key or that its work is completed. A
	// node that redirects does not, because its copy of the key may be out of date.
	setFailed := setErr != nil && setErr != redis.Nil
	if setFailed && (pttl.Val() <= 0 || redisconn.IsRedirect(setErr)) {
		return grant, setErr
	}

	// The script has another clock, and is used from now on.
	if redisconn.IsForbidden(clock.Err()) {
		s.timeRefused.Store(true)
		return grant, errNeedsScript
	}
	if err = cmp.Or(clock.Err(), pttl.Err()); err != nil {
		return grant, err
	}

	// A failure of MGET is final only if it has to be this request's own. In a batch another key may
	// have caused it, and after CROSSSLOT the script switches to the counter of the lock's slot.
	if err = mget.Err(); err != nil && n == 1 && !redisconn.IsCrossSlot(err) {
		return grant, err
	}
	if err != nil || len(mget.Val()) <= n {
		return grant, errNeedsScript
	}

	// The clock is a valid fencing token only if it is greater than every token issued before. An
	// invalid counter is left to the script, which reports it.
	now, value := clock.Val().UnixMicro(), mget.Val()[r.index]
	counterIsAhead := slices.ContainsFunc(mget.Val()[n:], func(counter string) bool {
		last, err := strconv.ParseInt(cmp.Or(counter, "0"), 10, 64)
		return err != nil || last >= now
	})

	isOwn := value == string(r.Value)
	switch {
	case isOwn && setErr == nil && !counterIsAhead:
		// This SET came before TIME, and MGET shows that the key was still held after it. A key that an
		// earlier send has set is left to the script.
		return driver.Grant{Fence: now}, nil
	case !isOwn && value != "" && pttl.Val() > 0:
		// The value is empty if the key has just been freed, or is not a string because it has several
		// holders. Without a TTL there is no time to report.
		return grant, notAcquired(key, value, pttl.Val())
	}
	return grant, errNeedsScript
}
