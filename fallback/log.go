package fallback

import (
	"cmp"
	"context"
	"log/slog"
	"time"
)

const (
	// outageLogInterval is the time between two log lines about the same outage.
	outageLogInterval = time.Minute
	// adviseLimitAbove is the memory, in bytes, above which the log recommends WithMaxMemory.
	adviseLimitAbove = 64 << 20
)

func (n *node) logOutageLocked() {
	n.logLocked(slog.LevelWarn, "the lock backend is unavailable; locks exclude only within this process until it recovers",
		"error", n.lastFailure,
		"next", "check that the server is up, reachable, writable and not out of memory")
}

func (n *node) logOngoingOutageLocked() {
	if time.Since(n.lastLog) < outageLogInterval {
		return
	}

	kept := n.backend.holds.memory.bytes
	next := "other processes can hold the same keys; stop work that must not run twice"
	if n.backend.settings.maxMemory == 0 && kept > adviseLimitAbove {
		next += "; the memory for completed work keeps growing, and fallback.WithMaxMemory limits it"
	}
	n.logLocked(slog.LevelWarn, "the lock backend is still unavailable",
		"for", time.Since(n.changedAt).Round(time.Second),
		"local_grants", n.localGrants,
		"kept_bytes", kept,
		"next", next)
}

func (n *node) logRecoveryLocked() {
	kept := n.backend.holds.memory.bytes // what is still to be written back
	n.backend.isWritingBack = kept > 0

	if n.takenElsewhere == 0 {
		n.logLocked(slog.LevelInfo, "the lock backend has recovered", "kept_bytes", kept)
		return
	}
	n.logLocked(slog.LevelWarn, "the lock backend has recovered; leases whose keys other processes had taken are lost",
		"keys", n.takenElsewhere,
		"kept_bytes", kept,
		"next", "look for work that ran twice; fallback.WithOnDegraded reports the keys")
}

// logWriteBackEndLocked reports that a backlog which has outlasted a recovery is gone, if it is.
func (b *Backend) logWriteBackEndLocked() {
	if b.isWritingBack && b.holds.memory.bytes == 0 {
		b.isWritingBack = false
		b.logLocked(slog.LevelInfo, "the fallback has finished its write-back")
	}
}

// logForgottenLocked reports that a completion of the given age was forgotten, at most once a minute.
func (b *Backend) logForgottenLocked(age time.Duration) {
	b.forgotten++
	if time.Since(b.lastForgottenLog) < outageLogInterval {
		return
	}

	b.logLocked(slog.LevelWarn, "the fallback is at its memory limit and forgets the oldest completed work",
		"age", age.Round(time.Millisecond),
		"count", b.forgotten,
		"limit_bytes", b.settings.maxMemory,
		"next", "a retry of work that is older than this age runs again; restore the backend, or raise fallback.WithMaxMemory")
	b.lastForgottenLog, b.forgotten = time.Now(), 0
}

// logLocked queues a log line about the node's outage.
func (n *node) logLocked(level slog.Level, msg string, args ...any) {
	n.lastLog, n.localGrants = time.Now(), 0
	n.backend.logLocked(level, msg, append([]any{"node", n.name}, args...)...)
}

func (b *Backend) logLocked(level slog.Level, msg string, args ...any) {
	b.logLines.add(func() {
		b.guard.Call("logger", func() {
			logger := cmp.Or(b.settings.logger, slog.Default()).With("backend", b.Name())
			logger.Log(context.Background(), level, "latchkit: "+msg, args...)
		})
	})
}
