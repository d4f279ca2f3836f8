package redisstore

import (
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// waitForReplicas makes r end with WAIT if h asks for replicas. WAIT covers only the writes of its
// own connection, so it has to be in the same pipeline.
func (r *request) waitForReplicas(h driver.Hold) {
	if h.Replicas <= 0 {
		return
	}
	ctx, replicas, timeout := r.ctx, h.Replicas, millis(h.ReplicaTimeout)
	r.replicaWait = max(h.ReplicaTimeout, time.Millisecond)
	r.followUp = func() []redis.Cmder { return []redis.Cmder{redis.NewIntCmd(ctx, "WAIT", replicas, timeout)} }
}

// checkReplicas returns an error if r has waited for replicas and too few have acknowledged what
// it wrote.
func (s *Store) checkReplicas(r *request, h driver.Hold, what string) error {
	if r.replicaWait == 0 {
		return nil
	}

	count, err := r.followUps[0].(*redis.IntCmd).Result()
	if err == nil && count < int64(h.Replicas) {
		err = fmt.Errorf("%w: %d of %d replicas have %s after %v",
			errFewReplicas, count, h.Replicas, what, h.ReplicaTimeout.Round(time.Millisecond))
	}
	if err != nil {
		return s.router.classifyError(r, err)
	}
	return nil
}
