package admit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"time"
)

// These limit the memory of a Guard whose errors have a new text each time.
const (
	maxMistakes      = 256
	maxMistakeLength = 2048 // characters
)

// logMisuse logs a programming or configuration error. Each mistake has its own rate, because many
// routes can share a Guard, and the mistake of one must not hide that of another.
func (g *Guard) logMisuse(ctx context.Context, err error) {
	if n := g.throttleFor(g.mistakeOf(err)).count(time.Now()); n > 0 {
		slog.ErrorContext(ctx, "latchkit: request refused because of a programming or configuration error",
			"requests", n, "error", err)
	}
}

var (
	// quotedValue matches a key as driver.Quote writes it.
	quotedValue = regexp.MustCompile(`"(\\.|[^"\\])*"`)
	// quotedKey matches an error of latchkit up to its first quoted value, which is the key.
	quotedKey = regexp.MustCompile(`(latchkit: [^"\n]*)` + quotedValue.String())
)

// mistakeOf returns the text of err without the request's key, which the errors of core and sqllock
// quote. A KeyError has no key, and quotes the route or the field instead. In a handler's error any
// other quoted text may be what matters, such as the name of a table.
func (g *Guard) mistakeOf(err error) string {
	text := fmt.Sprint(err)
	switch {
	case errors.As(err, new(*KeyError)):
	case g.ForHandlers:
		text = quotedKey.ReplaceAllString(text, "$1")
	default:
		return quotedValue.ReplaceAllString(text, "")
	}
	return fmt.Sprintf("%.*s", maxMistakeLength, text)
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
