package redisstore

import (
	"context"

	"github.com/latchkit/latchkit/core/driver"
)

// Extend implements [driver.Backend].
func (s *Store) Extend(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	r := requestFor(ctx, h)
	if s.isBatchable(h) {
		r.batch = renewals
	}
	if s.scripts == nativeScripts {
		r.keyScope = allKeysOrLock // the script needs the other keys only to save the fencing token
	}
	if err := s.prepare(r); err != nil {
		return grant, err
	}

	reply, err := s.run(s.scripts.extend, r)
	if err != nil {
		return grant, err
	}
	return driver.Grant{Fence: h.Fence}, reply.err(r)
}
