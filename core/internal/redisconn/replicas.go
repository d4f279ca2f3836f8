package redisconn

import (
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

// WaitForReplicas makes r end with WAIT, if replicas is positive. WAIT covers only the writes of its
// own connection, so it has to be in the same pipeline. It replaces r.FollowUp.
func (r *Request) WaitForReplicas(replicas int, timeout time.Duration) {
	if replicas <= 0 {
		return
	}
	ctx, millis := r.Context, Millis(timeout)
	r.replicas, r.replicaWait = replicas, max(timeout, time.Millisecond)
	r.FollowUp = func() []redis.Cmder { return []redis.Cmder{redis.NewIntCmd(ctx, "WAIT", replicas, millis)} }
}

// Millis returns d in the milliseconds that Redis takes. It rounds up, so that nothing ends in Redis
// before it ends in this process.
func Millis(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// CheckReplicas returns a classified error if r has waited for replicas and too few have
// acknowledged it. what names the written data in the message.
func (rt *Router) CheckReplicas(r *Request, what string) error {
	if r.replicaWait == 0 {
		return nil
	}

	count, err := r.followUps[0].(*redis.IntCmd).Result()
	if err == nil && count < int64(r.replicas) {
		err = fmt.Errorf("%w: %d of %d replicas have %s after %v",
			errFewReplicas, count, r.replicas, what, r.replicaWait.Round(time.Millisecond))
	}
	if err != nil {
		return rt.ClassifyError(r, err)
	}
	return nil
}
