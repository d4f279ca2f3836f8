package pglock

import (
	"cmp"
	"database/sql"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// This file turns the backend's calls into statements, and their rows into replies.

// parameters returns the five parameters that the statements have in common, followed by more.
func parameters(h driver.Hold, more ...any) []any {
	return append([]any{rowKey(h.Key), h.Owner, encodeEntry(h), h.TTL.Microseconds(), h.Fence}, more...)
}

func newGrant(fence, clock int64) driver.Grant {
	return driver.Grant{Fence: fence, Ahead: fence > clock}
}

// claimReply is the row of claimSQL.
type claimReply struct {
	clock int64
	fence sql.NullInt64 // valid if the claim succeeded

	holders, fingerprint, result []byte // what occupies the key otherwise
}

// claim stores h, and a result, if the key is free.
func (s session) claim(h driver.Hold, result []byte) (r claimReply, err error) {
	args := parameters(h, []byte(h.Fingerprint), bytesOrNull(result))
	for found := false; !found && err == nil; { // after a lost race, the next statement sees the winner
		found, err = s.queryRow(claimSQL, args, &r.clock, &r.fence, &r.holders, &r.fingerprint, &r.result)
	}
	return r, err
}

func (s session) acquire(h driver.Hold) (driver.Grant, error) {
	for {
		reply, err := s.claim(h, nil)
		if err != nil {
			return driver.Grant{}, err
		}
		if reply.fence.Valid {
			return newGrant(reply.fence.Int64, reply.clock), nil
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

func newRefusal(key driver.Key, reply claimReply, live entries, now time.Time) error {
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
	return s.change(extendSQL, parameters(h, beside))
}

func (s session) release(h driver.Hold, after driver.After) error {
	h.TTL = after.Keep
	_, err := s.change(releaseSQL, parameters(h, bytesOrNull(after.Result)))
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

// change runs a statement that ends with outcomeSQL.
func (s session) change(query string, args []any) (driver.Grant, error) {
	var clock int64
	var fence sql.NullInt64
	switch found, err := s.queryRow(query, args, &clock, &fence); {
	case err != nil:
		return driver.Grant{}, err
	case !found:
		return driver.Grant{}, driver.ErrGone
	case !fence.Valid:
		return driver.Grant{}, driver.ErrTaken
	}
	return newGrant(fence.Int64, clock), nil
}

func (s session) inspect(key driver.Key) (info driver.Info, err error) {
	var clock, fence int64
	var column []byte
	var resultSize int
	if found, err := s.queryRow(inspectSQL, []any{rowKey(key)}, &clock, &column, &fence, &resultSize); !found {
		return info, err
	}

	now := time.UnixMicro(clock)
	live, err := decodeEntries(column, now)
	if err != nil {
		return info, err
	}

	info.Holders, info.Completed = live.describe(now)
	info.Held = len(info.Holders) > 0 && !info.Completed
	if info.Completed {
		info.Answer = resultSize
	}
	for i := range info.Holders {
		info.Holders[i].Fence = fence
	}
	return info, nil
}
