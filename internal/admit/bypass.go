package admit

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// bypass records that a request runs without its lock, because it has no key or has failed open.
type bypass struct {
	missedKey string // the innermost key that could not be locked; empty if the request has no key
}

var withoutKey = new(bypass)

// Pass admits a request whose optional key is absent. Nothing is locked or stored, and the handler
// is not detached. The admission needs neither Conclude nor Release.
func (g *Guard) Pass(ctx context.Context) *Admission {
	a := &Admission{guard: g, outer: revealAdmission(ctx), ctx: ctx, bypass: withoutKey}

	// Such a request is never a retry, but its handler may pass its submission to sqllock.Once.
	if keep := cmp.Or(g.Replay, g.SubmissionKeep); keep > 0 && SubmissionOf(a.outer).Key == "" {
		a.submission = &submissionState{Submission: Submission{Key: rand.Text(), Keep: keep}}
	}
	return a
}

// IsKeyless reports whether the admission comes from [Guard.Pass].
func (a *Admission) IsKeyless() bool { return a.bypass == withoutKey }

// EnableFailOpen makes g admit requests without their locks during an outage.
func (g *Guard) EnableFailOpen() { g.failedOpen = new(logThrottle) }

// tryFailOpen admits the request without its lock on key, if the guard allows that after err. It
// reports whether it did.
func (a *Admission) tryFailOpen(key string, err error) bool {
	g := a.guard
	if g.failedOpen == nil || g.RefuseDegraded || a.ctx.Err() != nil || !isOutage(err) {
		return false
	}

	a.bypass = &bypass{missedKey: key}
	if n := g.failedOpen.count(time.Now()); n > 0 {
		slog.WarnContext(a.outer, "latchkit: requests fail open and run without a lock, because the backend is down",
			"requests", n, "error", err, "next", outageHint)
	}
	return true
}

// isOutage reports whether an error of Acquire is evidence that the key's server is down. After any
// other failure, other processes may be taking the lock as usual.
func isOutage(err error) bool {
	// A lost outer lease may wrap the outage that ended it. Quarantined nodes are up.
	hasOtherCause := isLoss(err) || isAny(err, core.ErrNotAcquired, core.ErrDenied, core.ErrInvalidOption)
	return driver.IsOutage(err) && !hasOtherCause && !errors.As(err, new(*core.QuarantineError))
}

// BypassOf reports whether the innermost admission that ctx runs under let the request through
// without a lock. missedKey is the innermost key that failed open, unless a lock further in was
// granted. It is the key that [core.FromContext] would have returned a lease for.
func BypassOf(ctx context.Context) (missedKey string, isBypassed bool) {
	for a := findAdmission(ctx); a != nil && a.bypass != nil; a = admissionOf(a.outer) {
		if !a.IsKeyless() {
			return a.bypass.missedKey, true
		}
		isBypassed = true
	}
	return "", isBypassed
}
