package core

import (
	"context"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/plain"
)

const (
	// maxLossLinesPerSecond limits the log, because a thousand leases may be lost at once when the
	// backend dies. One more line gives the number of the rest.
	maxLossLinesPerSecond = 5

	maxLoggedKey = 512 // bytes

	// stallLogInterval is how often it is logged that work cannot run.
	stallLogInterval = time.Minute

	// The messages for logFailedReleaseLocked.
	releaseFailed      = "latchkit: release failed"
	asyncReleaseFailed = "latchkit: asynchronous release failed"
)

// lossAdvice says what to check for each loss reason.
var lossAdvice = map[string]string{
	driver.ReasonExpired: "it was not renewed in time: the process was paused (CPU limit, suspended machine), " +
		"WithMaxHold stopped the renewal, or the work outlasted the TTL under WithoutRenewal",
	driver.ReasonUnavailable: "every renewal failed until the TTL ended: " +
		"check the server's log, the network and the credentials, or choose a TTL longer than a failover",
	driver.ReasonDeleted: "the key disappeared from the backend: " +
		"check for a forced release or a deletion, a restart or failover, or eviction (maxmemory-policy in Redis)",
	driver.ReasonTaken: "another process holds the key: " +
		"find it on the debug page or with lockctl show (Redis only), " +
		"check for work that was done twice, and for a restart or failover of the backend",
	driver.ReasonDenied: "the server denied the release, so the key stays locked until its TTL ends: " +
		"check the password and the permissions in docs/redis.md or docs/postgres.md",
	driver.ReasonForced: "ForceRelease was called in this process",
	driver.ReasonClosed: "the work did not finish before the deadline of Close, although its context was canceled",
}

func (locks *Locks) logLossLocked(lost LostLease) {
	locks.recentLosses++
	if locks.recentLosses == 1 {
		time.AfterFunc(time.Second, locks.endLogInterval)
	}
	if locks.recentLosses > maxLossLinesPerSecond {
		return
	}

	attrs := []slog.Attr{
		keyAttr(lost.Key),
		slog.String("reason", lost.Reason),
		slog.String("next", lossAdvice[lost.Reason]),
		slog.Duration("held", lost.Age()),
		slog.String("label", lost.Label),
		slog.String("backend", locks.backendName),
	}
	if lost.Note != "" {
		attrs = append(attrs, slog.String("request", plain.Request(lost.Note)))
	}
	locks.warnLocked("latchkit: lease lost", attrs...)
}

// endLogInterval logs the number of losses in the past second that did not get their own line.
func (locks *Locks) endLogInterval() {
	locks.mu.Lock()
	defer locks.unlockAndNotify()
	suppressed := locks.recentLosses - maxLossLinesPerSecond
	locks.recentLosses = 0

	if suppressed > 0 {
		locks.warnLocked("latchkit: more leases lost", slog.Int("count", suppressed),
			slog.String("next", "see the preceding lines; Locks.Losses and httplock.DebugHandler list the last 100"))
	}
}

func (locks *Locks) logResultDroppedLocked(key string, size int) {
	locks.warnLocked("latchkit: key completed without its result", keyAttr(key), slog.Int("bytes", size),
		slog.String("next", "the server rejects values of this size: store less, or raise its limit (proto-max-bulk-len in Redis)"))
}

// logFailedReleaseLocked logs the error of a release or a completion, at most once a second. Do, Once
// and a deferred Release drop that error, because the work is done. err may be nil.
func (locks *Locks) logFailedReleaseLocked(message, key string, err error) {
	// A loss, a denial, a dropped result and a fallback's outage have log lines of their own.
	if err == nil || isAny(err, ErrLost, ErrDenied, ErrResultDropped, driver.ErrLater) {
		return
	}

	now := locks.now()
	if last := locks.failedReleaseLogged; last != 0 && time.Duration(now-last) < time.Second {
		return
	}

	locks.failedReleaseLogged = now
	locks.warnLocked(message, keyAttr(key), slog.Any("error", err),
		slog.String("next", "the key stays locked until a retry succeeds or its TTL ends, and its result is not stored yet: "+
			"check the backend, and call Locks.Close before closing the client"))
}

// logStalledWaitLocked logs an outage for a caller that waits without a limit, such as a standby of
// Lead. No error ever reports the outage to that caller.
func (locks *Locks) logStalledWaitLocked(key string, err error) {
	if time.Since(locks.stalledWaitLogged) < stallLogInterval {
		return
	}

	locks.stalledWaitLogged = time.Now()
	locks.warnLocked("latchkit: work is waiting, because no lock can be taken", keyAttr(key), slog.Any("error", err),
		slog.String("next", "check the backend and the network; other keys may be waiting too"))
}

func (locks *Locks) warnLocked(message string, attrs ...slog.Attr) {
	locks.notifyLocked("logger", func() {
		locks.guard.Log(func(logger *slog.Logger) {
			logger.LogAttrs(context.Background(), slog.LevelWarn, message, attrs...)
		})
	})
}

func keyAttr(key string) slog.Attr {
	return slog.String("key", plain.KeyData(plain.Shorten(key, maxLoggedKey)))
}
