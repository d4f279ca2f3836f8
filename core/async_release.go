package core

import (
	"context"
	"time"

	"github.com/latchkit/latchkit/internal/stack"
)

const (
	// asyncReleaseDelay is how long an asynchronous release may take to reach the backend without
	// another process noticing.
	asyncReleaseDelay = 10 * time.Millisecond

	// A release is awaited if it might take longer than that, because the backend is slow or the
	// result is large.
	maxAsyncRoundTrip = asyncReleaseDelay / 2
	maxAsyncResult    = 64 << 10

	// maxAsyncReleases limits the goroutines that wait for a backend that does not reply.
	maxAsyncReleases = 1024
)

// WithAsyncRelease makes [Lease.Release] and [Lease.Complete] return nil without waiting for the
// backend's reply, so that a lock on a nearby server costs its caller one round trip instead of two.
// What the reply reveals, such as a lost key, goes to the log and the [Tracer]. [Locks.Close] waits for
// the reply.
//
// The reply is still awaited if taking the lock took over 5 ms, so the option saves nothing on a distant
// server. It is also awaited under [Do], [Once] and [Lead], with [WithReplicas], for a result over
// 64 KiB, and while 1,024 releases are in flight.
//
// The next caller of this engine waits for the release, or gets the result at once. A caller of
// another engine may overtake the release, so with this option a caller that finds the key held
// there tries once more, 10 ms after it arrived. Give the option to every engine that takes the
// keys. A plain lock then lets a duplicate run afterwards if the work takes less than 10 ms.
//
// The release reads the values of its context after it has returned, so pass the request's context
// instead of a pooled one such as *gin.Context.
func WithAsyncRelease() Option { return func(s *settings) { s.asyncRelease = true } }

// mayReleaseAsyncLocked reports whether the release of the hold's last lease, l, can return before
// the backend has replied.
func (l *Lease) mayReleaseAsyncLocked() bool {
	h, locks := l.hold, l.locks
	if !h.asyncRelease {
		return false
	}

	// Do, Once and Lead report a loss that the reply reveals, and a result that is to survive a
	// failover must reach the replicas first.
	needsReply := l.awaited || h.Replicas > 0
	isBackendSlow := time.Duration(h.grantedAt-locks.instantOf(h.Since)) > maxAsyncRoundTrip
	isResultLarge := h.after != nil && len(h.after.Result) > maxAsyncResult
	return !needsReply && !isBackendSlow && !isResultLarge && locks.asyncReleases < maxAsyncReleases
}

// releaseAsyncLocked calls the backend's Release on a goroutine, and ends span, which may be nil,
// after the reply. The hold counts as active until then, so Close waits for it.
func (h *hold) releaseAsyncLocked(ctx context.Context, span *releaseSpan) {
	ks, locks := h.key, h.key.locks
	call := h.beginReleaseLocked()
	locks.asyncReleases++

	// As a pending cleanup it makes a local caller that it blocks try again after the reply.
	first := ks.beginFirstTryLocked()

	release := func() {
		others, err := locks.callRelease(context.WithoutCancel(ctx), h.Hold, call.after)

		locks.mu.Lock()
		defer locks.unlockAndNotify()
		locks.asyncReleases--
		err = h.finishReleaseLocked(call, others, err)
		ks.finishFirstTryLocked(first)

		locks.logFailedReleaseLocked(asyncReleaseFailed, h.Key.Name, err)
		if span != nil {
			locks.notifyLocked("Tracer.ReleaseEnd", func() { span.end(ctx, false, err) })
		}
	}
	locks.afterUnlock(func() { stack.Go(release) })
}

// mayHaveOvertakenReleaseLocked reports whether the holder that refused the latest attempt may be
// another process whose Release had already returned. That is so only for an attempt made within
// asyncReleaseDelay of the waiter's arrival, so the waiter retries at most once.
func (w *waiter) mayHaveOvertakenReleaseLocked() bool {
	return w.asyncRelease && w.key.blocker == nil && w.Since.Sub(w.arrived) < asyncReleaseDelay
}

// awaitRemoteRelease delays the attempt of a waiter that may have overtaken a release.
func (w *waiter) awaitRemoteRelease() {
	if !w.overtookRelease {
		return
	}
	select {
	case <-time.After(time.Until(w.arrived.Add(asyncReleaseDelay))):
	case <-w.ctxDone:
	}
}
