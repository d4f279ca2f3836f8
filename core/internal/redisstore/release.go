package redisstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisconn"
)

// errParkedReplyLost is the result of releasing a parked hold that either this call or another
// worker has ended. Reporting success could let both run.
var errParkedReplyLost = fmt.Errorf("%w: a reply was lost, so another worker may have used the transfer token",
	driver.ErrInconclusive)

// Release implements [driver.Backend].
func (s *Store) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	r := requestFor(ctx, h)
	r.ttl = redisconn.Millis(after.Keep)

	// If a failover forgets a completion, or that a transfer token was used, the work runs again.
	if after.Keep > 0 || h.Parked {
		r.WaitForReplicas(h.Replicas, h.ReplicaTimeout)
	}
	if err := s.prepare(r); err != nil {
		return false, err
	}

	others, err = s.release(r, h, after)
	if !r.MayBeTooLarge(err) {
		return others, err
	}

	// A stale connection fails in the same way. So find one that works, and try once more.
	if s.router.Reconnect(&r.Request) != nil {
		return false, err
	}
	if others, err = s.release(r, h, after); !r.MayBeTooLarge(err) {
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

func (s *Store) release(r *request, h driver.Hold, after driver.After) (others bool, err error) {
	r.Size = len(after.Result)

	// Only a release that neither leaves the wait queue nor stores a completion can be batched.
	var args []any
	if h.Turn != "" || after.Keep > 0 {
		args = append(args, h.Kind.String()+" "+h.Turn)
	} else if s.isBatchable(h) {
		r.batch = releases
	}
	if after.Keep > 0 {
		args = append(args, redisconn.NewSecret(doneValue(h, after.Result)), after.Late)
	}

	reply, err := s.run(s.scripts.release, r, args...)
	if reply.status() == statusUnbatched { // the key has a wait queue, or another value
		r.batch = single
		reply, err = s.run(s.scripts.release, r)
	}
	if err != nil {
		return false, err
	}

	// If a reply was lost, the earlier send may be why the hold is gone. That does not apply to a
	// completion that is kept for longer than this call: the script would have found it.
	others, err = reply.number(1) > 0, reply.err(r)
	if r.ReplyLost() && after.Keep < driver.TripLimit && errors.Is(err, driver.ErrLost) {
		if h.Parked {
			return others, errParkedReplyLost
		}
		return others, nil
	}
	if err != nil {
		return others, err
	}

	r.HadEffect = true
	if h.Parked {
		return others, s.router.CheckReplicas(&r.Request, "the used transfer token")
	}
	return others, s.router.CheckReplicas(&r.Request, "the result")
}
