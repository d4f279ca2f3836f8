package gocronlock

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/latchkit/latchkit/internal/usercode"
)

const failureLogInterval = time.Minute

// A failureLog logs why jobs cannot run: at once, and then at most once in each failureLogInterval.
type failureLog struct {
	mu     sync.Mutex
	logged time.Time
}

func (l *failureLog) warn(message, key string, err error) {
	l.mu.Lock()
	isDue := time.Since(l.logged) >= failureLogInterval
	if isDue {
		l.logged = time.Now()
	}
	l.mu.Unlock()

	if isDue {
		logLine(slog.LevelWarn, message, "key", key, "error", err)
	}
}

// logLine writes to the default logger, which must not stop the jobs by blocking or panicking.
func logLine(level slog.Level, message string, args ...any) {
	guard := usercode.Guard{Logger: slog.Default()}
	guard.Log(func(logger *slog.Logger) { logger.Log(context.Background(), level, message, args...) })
}
