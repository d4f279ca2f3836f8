// Package logtest collects log output in tests.
package logtest

import (
	"log"
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// Buffer collects text. It is safe for concurrent use, and its zero value is empty.
type Buffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns everything that was written so far.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// Capture collects the output of slog's default logger, as text, until the test ends. That logger
// belongs to the whole process, so the test must not be parallel.
func Capture(t testing.TB) *Buffer {
	logger, writer, flags := slog.Default(), log.Writer(), log.Flags()
	t.Cleanup(func() {
		// SetDefault redirects package log too, and does not undo that for the original logger.
		slog.SetDefault(logger)
		log.SetOutput(writer)
		log.SetFlags(flags)
	})

	buffer := new(Buffer)
	slog.SetDefault(slog.New(slog.NewTextHandler(buffer, nil)))
	return buffer
}
