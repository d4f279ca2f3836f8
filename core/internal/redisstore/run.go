package redisstore

import (
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/internal/redisconn"
)

// run runs a script for r, which must be prepared, and returns the part of the reply that concerns r.
func (s *Store) run(script *script, r *request, args ...any) (reply, error) {
	r.action, r.args = script, args
	err := s.execute(r)
	if redisconn.IsNoScript(err) {
		r.action = script.withSource
		err = s.execute(r)
	}
	if err != nil {
		return nil, s.router.ClassifyError(&r.Request, err)
	}

	// The script's success shows which counter to use, unless both have the same key.
	if !s.counterKnown.Load() && (s.counterPerSlot.Load() || r.counter != r.keys.counter(true)) {
		s.counterKnown.Store(true)
	}

	result := r.Command.(*redis.Cmd).Val()
	array, _ := result.([]any)
	switch {
	case len(array) == 0: // one status for the whole batch
		return reply{result}, nil
	case element[[]any](array, 0) != nil: // one reply for each request
		return element[[]any](array, r.index), nil
	}
	return array, nil
}

// execute sends the script of r until it has a final reply or no time left, and returns its error.
func (s *Store) execute(r *request) error {
	for {
		s.chooseCounter(r)
		err := s.router.Execute(&r.Request)
		if err == nil || redisconn.IsNoScript(err) {
			return err
		}

		// The first of these that applies changes r for its next send.
		again := s.useCounterPerSlot(r, err) || splitFromBatch(r, err) || s.useOnlyLock(r, err) || s.router.Reroute(&r.Request, err)
		if !again {
			return err
		}
	}
}

// useCounterPerSlot handles a Cluster node or proxy behind a client that is unaware of slots. It
// reports whether r should be sent again.
func (s *Store) useCounterPerSlot(r *request, err error) bool {
	if !redisconn.IsCrossSlot(err) || r.counter == r.keys.counter(true) {
		return false
	}
	s.counterPerSlot.Store(true)
	return true
}

// splitFromBatch reports whether r should be sent again alone, because the error may have been
// caused by another key of its batch. A script that fails has released nothing.
func splitFromBatch(r *request, err error) bool {
	if r.batchSize <= 1 || !redisconn.MayConcernOneKey(err) {
		return false
	}
	r.batch, r.batchSize = single, 1
	return true
}

// useOnlyLock reports whether r should be sent again with no key but the lock. During a migration
// neither node accepts a command on several keys if one is missing.
func (s *Store) useOnlyLock(r *request, err error) bool {
	if r.keyScope != allKeysOrLock || !redisconn.IsMigrating(err) || !s.router.ReturnToMaster(&r.Request) {
		return false
	}
	r.keyScope, r.batch, r.fence = lockInPlaceOfAll, single, 0
	return true
}
