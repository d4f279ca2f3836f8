package fallback

import (
	"cmp"
	"context"
	"log/slog"
	"time"
)

// outageLogInterval is the time between two log lines about the same outage.
const outageLogInterval = time.Minute

func (n *node) logOutageLocked() {
	n.logLocked(slog.LevelWarn, "the lock backend is unavailable; locks exclude only within this process until it recovers",
		"error", n.lastFailure,
		"next", "check that the server is up, reachable, writable and not out of memory")
}

func (n *node) logOngoingOutageLocked() {
	if time.Since(n.lastLog) < outageLogInterval {
		return
	}
	n.logLocked(slog.LevelWarn, "the lock backend is still unavailable",
		"for", time.Since(n.changedAt).Round(time.Second),
		"local_grants", n.localGrants,
		"next", "other processes can hold the same keys; stop work that must not run twice")
}

func (n *node) logRecoveryLocked() {
	if n.takenElsewhere == 0 {
		n.logLocked(slog.LevelInfo, "the lock backend has recovered")
		return
	}
	n.logLocked(slog.LevelWarn, "the lock backend has recovered; leases whose keys other processes had taken are lost",
		"keys", n.takenElsewhere,
		"next", "look for work that ran twice; fallback.WithOnDegraded reports the keys")
}

// logLocked queues a log line about the node.
func (n *node) logLocked(level slog.Level, msg string, args ...any) {
	n.lastLog, n.localGrants = time.Now(), 0

	b := n.backend
	b.logLines.add(func() {
		b.guard.Call("logger", func() {
			logger := cmp.Or(b.settings.logger, slog.Default()).With("backend", b.Name(), "node", n.name)
			logger.Log(context.Background(), level, "latchkit: "+msg, args...)
		})
	})
}
