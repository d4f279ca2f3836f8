package core

import (
	"context"
	"fmt"
)

// WaitIdle waits until the engine holds no lock. It cancels nothing, and refuses no Acquire. If ctx
// ends first, the error wraps ctx's and says how many locks are still held. An idle engine returns
// nil even if ctx has ended.
//
// Call it at shutdown, after the servers and workers have stopped and before [Locks.Close], because a
// server's Shutdown can return while handlers are still running. Give ctx a deadline, because any
// holder keeps it waiting, including a leader, a WebSocket or a background task.
//
// It does not wait for other engines, for callers that wait for a lock, or for work without one:
// after a lease was lost or transferred, or in a request that failed open.
func (locks *Locks) WaitIdle(ctx context.Context) error {
	stop := locks.lockWhen(ctx, func() bool { return locks.activeHolds == 0 })
	defer stop()
	held := locks.activeHolds
	locks.unlock()

	switch held {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("latchkit: 1 lock is still held: %w", ctx.Err())
	default:
		return fmt.Errorf("latchkit: %d locks are still held: %w", held, ctx.Err())
	}
}
