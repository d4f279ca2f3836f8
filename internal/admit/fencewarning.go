package admit

import (
	"context"
	"log/slog"
	"slices"

	"github.com/latchkit/latchkit/core"
)

// WarnIfFencesSubmission logs a warning if a transaction is fenced with the lock on a submission
// instead of a resource. Two clicks have different idempotency keys, so that excludes nothing. It
// warns once for each Guard, and is no error, because a handler may have nothing to protect.
//
// Only the innermost admission counts. If a resource's lock further in has failed open or has no key,
// the handler finds the submission's lease although the route is set up correctly.
func WarnIfFencesSubmission(ctx context.Context, lease *core.Lease) {
	a := findAdmission(ctx)
	if a == nil || a.guard.Replay == 0 && a.guard.SubmissionKeep == 0 {
		return
	}

	isOwnLease := lease != nil && slices.Contains(a.leases[:], lease)
	hasNoLock := lease == nil && a.bypass != nil
	if (isOwnLease || hasNoLock) && a.guard.isFirstFenceWarning() {
		slog.WarnContext(ctx, "latchkit: sqllock.Fence protects nothing, because the innermost lock is on an idempotency key",
			"next", `add a lock on the resource, such as ByParam("order"), inside Idempotency or WithReplay, and pass its lease to Fence`)
	}
}

// isFirstFenceWarning reports whether this is its first call for g.
func (g *Guard) isFirstFenceWarning() bool {
	countersMu.Lock()
	defer countersMu.Unlock()

	isFirst := !g.hasWarnedOfFence
	g.hasWarnedOfFence = true
	return isFirst
}
