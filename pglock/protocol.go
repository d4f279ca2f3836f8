package pglock

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// This file turns the backend's methods into calls, and their replies into grants and errors.

// session is one use of a method of the backend. It usually makes one call.
type session struct {
	ctx      context.Context
	queue    *queue
	lane     lane
	deadline time.Time

	isLateWithoutToken bool // it is a release with [driver.After.Late], whose hold has no fencing token
}

// call waits for a statement to serve one call. Its errors are those of package driver.
func (s session) call(k *kind, args arguments, result []byte) (reply, error) {
	c := &call{ctx: s.ctx, lane: s.lane, isLateWithoutToken: s.isLateWithoutToken, kind: k, arguments: args, result: result}
	return s.queue.do(c, s.deadline)
}

// argumentsOf returns the arguments that the calls for a hold have in common.
func argumentsOf(h driver.Hold) arguments {
	return arguments{Key: rowKey(h.Key), Owner: h.Owner, Entry: encodeEntry(h), Micros: h.TTL.Microseconds(), Fence: h.Fence}
}

func newGrant(r reply) driver.Grant {
	return driver.Grant{Fence: r.fence.Int64, Ahead: r.fence.Int64 > r.clock}
}

// claim stores h, and a result, if the key is free.
func (s session) claim(h driver.Hold, result []byte) (reply, error) {
	args := argumentsOf(h)
	args.Fingerprint = []byte(h.Fingerprint)
	for {
		r, err := s.call(claimKind, args, result)
		if hasLostRace := err == nil && !r.fence.Valid && r.holders == nil; !hasLostRace {
			return r, err
		}
		// The next statement sees the winner.
	}
}

func (s session) acquire(h driver.Hold) (driver.Grant, error) {
	for {
		reply, err := s.claim(h, nil)
		if err != nil {
			return driver.Grant{}, err
		}
		if reply.fence.Valid {
			return newGrant(reply), nil
		}

		now := time.UnixMicro(reply.clock)
		live, err := decodeEntries(reply.holders, now)
		if err != nil {
			return driver.Grant{}, err
		}
		if _, isRepeated := live[h.Owner]; !isRepeated {
			return driver.Grant{}, newRefusal(h.Key, reply, live, now)
		}

		// The owner's earlier call was granted. If that hold has just ended, claim the key again.
		if grant, err := s.extend(h, h.Owner); !errors.Is(err, driver.ErrLost) {
			return grant, err
		}
	}
}

func newRefusal(key driver.Key, reply reply, live entries, now time.Time) error {
	refusal := &driver.NotAcquiredError{Key: key.Name, Fingerprint: string(reply.fingerprint), Silent: true}

	holders, completed := live.describe(now)
	if len(holders) > 0 {
		refusal.RetryAfter, refusal.Note = holders[0].Remaining, holders[0].Note
	}
	if completed {
		refusal.Completed, refusal.Result = true, reply.result
	}
	return refusal
}

// join adds h beside the hold of h.Join.
func (s session) join(h driver.Hold) (driver.Grant, error) {
	grant, err := s.extend(h, h.Join)
	if err == nil {
		grant.Fence = cmp.Or(h.Fence, grant.Fence) // the row's token is greater after a Resume
	}
	return grant, err
}

// extend makes h last at least h.TTL from now, provided that h or the owner beside holds the key.
func (s session) extend(h driver.Hold, beside string) (driver.Grant, error) {
	args := argumentsOf(h)
	args.Beside = beside
	return s.change(extendKind, args, nil)
}

func (s session) release(h driver.Hold, after driver.After) error {
	s.isLateWithoutToken = after.Late && h.Fence == 0 // also for the calls of completeLate
	h.TTL = after.Keep
	args := argumentsOf(h)
	args.Parked = h.Parked
	_, err := s.change(releaseKind, args, after.Result)
	if errors.Is(err, driver.ErrLost) && after.Late && after.Keep > 0 {
		return s.completeLate(h, after.Result)
	}
	return err
}

// completeLate completes the key of a hold that has ended, for h.TTL. If the key is already
// completed, that result stays, for the longer of the two periods.
func (s session) completeLate(h driver.Hold, result []byte) error {
	h.Owner = doneOwner
	for {
		// This is ErrTaken if the key has a holder and no completion, and ErrGone if it is free.
		if _, err := s.extend(h, doneOwner); !errors.Is(err, driver.ErrGone) {
			return err
		}
		if reply, err := s.claim(h, result); err != nil || reply.fence.Valid {
			return err
		}
	}
}

// change makes a call that needs the key to be held.
func (s session) change(k *kind, args arguments, result []byte) (driver.Grant, error) {
	switch r, err := s.call(k, args, result); {
	case err != nil:
		return driver.Grant{}, err
	case r.fence.Valid:
		return newGrant(r), nil
	case r.isTaken:
		return driver.Grant{}, driver.ErrTaken
	default:
		return driver.Grant{}, driver.ErrGone
	}
}

func (s session) inspect(key driver.Key) (info driver.Info, err error) {
	r, err := s.call(inspectKind, arguments{Key: rowKey(key)}, nil)
	if err != nil || r.holders == nil {
		return info, err
	}

	now := time.UnixMicro(r.clock)
	live, err := decodeEntries(r.holders, now)
	if err != nil {
		return info, err
	}

	info.Holders, info.Completed = live.describe(now)
	info.Held = len(info.Holders) > 0 && !info.Completed
	if info.Completed {
		info.Answer = r.resultSize
	}
	for i := range info.Holders {
		info.Holders[i].Fence = r.fence.Int64
	}
	return info, nil
}
