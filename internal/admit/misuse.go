package admit

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core"
)

// maxMistakes limits the memory of a Guard whose errors have a new text each time.
const maxMistakes = 256

// logMisuse logs a programming or configuration error. Each mistake has its own rate, because many
// routes can share a Guard, and the mistake of one must not hide that of another.
func (g *Guard) logMisuse(ctx context.Context, err error) {
	if n := g.throttleFor(mistakeOf(err)).count(time.Now()); n > 0 {
		slog.ErrorContext(ctx, "latchkit: request refused because of a programming or configuration error",
			"requests", n, "error", err)
	}
}

// mistakeOf returns a text that is the same for all requests that fail for the same cause. That of a
// key function's error names the route or the field, but that of Acquire has the request's key.
func mistakeOf(err error) string {
	for _, kind := range []error{core.ErrInvalidOption, core.ErrConflict} {
		if errors.Is(err, kind) {
			return kind.Error()
		}
	}
	return err.Error()
}

func (g *Guard) throttleFor(mistake string) *logThrottle {
	countersMu.Lock()
	defer countersMu.Unlock()

	if g.mistakes[mistake] == nil {
		if g.mistakes == nil || len(g.mistakes) == maxMistakes {
			g.mistakes = map[string]*logThrottle{}
		}
		g.mistakes[mistake] = new(logThrottle)
	}
	return g.mistakes[mistake]
}
