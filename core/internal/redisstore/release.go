package redisstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// minValueLimit is a little below 1 MB, the lowest limit that a server can set with
// proto-max-bulk-len or client-query-buffer-limit.
const minValueLimit = 1_000_000

// errParkedReplyLost is the result of releasing a parked hold that either this call or another
// worker has ended. Reporting success could let both run.
var errParkedReplyLost = fmt.Errorf("%w: a reply was lost, so another worker may have used the transfer token",
	driver.ErrInconclusive)

// Release implements [driver.Backend].
func (s *Store) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	r := requestFor(ctx, h)
	r.ttl = millis(after.Keep)
	if after.Keep > 0 {
		r.waitForReplicas(h) // a completion that a failover forgets lets the work run again
	}
	if err := s.router.prepare(r); err != nil {
		return false, err
	}

	others, err = s.release(r, h, after)
	if !r.oversized || !isTooLarge(err) {
		return others, err
	}

	// A stale connection fails in the same way. So find one that works, and try once more.
	if s.refreshConnection(r) != nil {
		return false, err
	}
	if others, err = s.release(r, h, after); !isTooLarge(err) {
		return others, err
	}

	// Without a completion the work would run again after the TTL.
	size := len(after.Result)
	after.Result = nil
	if others, err = s.release(r, h, after); err != nil {
		return others, err
	}
	return others, fmt.Errorf("%w: Redis does not accept %d bytes: check proto-max-bulk-len and client-query-buffer-limit",
		driver.ErrResultDropped, size)
}

// isTooLarge reports whether err is how Redis rejects a command that is too large: it closes the
// connection, with or without an error reply.
func isTooLarge(err error) bool { return hasErrorPrefix(err, replyProtocolError) || isBrokenConn(err) }

// refreshConnection sends a cheap command to the server of r, which discards stale connections.
func (s *Store) refreshConnection(r *request) error {
	exists := &request{ctx: r.ctx, deadline: r.deadline, keys: r.keys, server: r.server}
	return s.router.executeCommand(exists, redis.NewIntCmd(r.ctx, "EXISTS", r.keys.lock))
}

func (s *Store) release(r *request, h driver.Hold, after driver.After) (others bool, err error) {
	r.solo, r.oversized = len(after.Result) > maxBatchedResult, len(after.Result) > minValueLimit

	var args []any
	if h.Turn != "" || after.Keep > 0 {
		args = append(args, h.Kind.String()+" "+h.Turn)
	} else if s.isBatchable(h) {
		r.batch = releases
	}
	if after.Keep > 0 {
		args = append(args, &secret{value: doneValue(h, after.Result)}, after.Late)
	}

	reply, err := s.scripts.release.run(&s.router, r, args...)
	if reply.status() == statusUnbatched {
		r.batch = single
		reply, err = s.scripts.release.run(&s.router, r)
	}
	if err != nil {
		return false, err
	}

	// If a reply was lost, the earlier send may be why the hold is gone. That does not apply to a
	// completion that is kept for longer than this call: the script would have found it.
	others, err = reply.number(1) > 0, reply.err(r)
	if r.replyLost && after.Keep < driver.TripLimit && errors.Is(err, driver.ErrLost) {
		if h.Parked {
			return others, errParkedReplyLost
		}
		return others, nil
	}
	if err != nil {
		return others, err
	}

	r.keySet = true
	return others, s.checkReplicas(r, h, "the result")
}
