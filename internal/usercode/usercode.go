// Package usercode calls code that users supply, such as tracers, loggers and callbacks, so that a
// panic in it cannot damage the caller's state or end the process.
package usercode

import (
	"cmp"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// logInterval limits the log to one stack trace per interval, because a callback that panics
// usually does so on every call.
const logInterval = time.Second

// Guard recovers and logs panics. It is safe for concurrent use.
type Guard struct {
	Logger *slog.Logger // nil means slog.Default

	loggedAt atomic.Int64 // Unix nanoseconds
}

// Call runs fn on the current goroutine and reports whether it returned without a panic. name
// identifies fn in the log. The caller must not hold a mutex, because fn may block.
func (g *Guard) Call(name string, fn func()) (ok bool) {
	defer func() {
		if value := recover(); value != nil {
			g.logPanic(name, value)
		}
	}()

	fn()
	return true
}

func (g *Guard) logger() *slog.Logger { return cmp.Or(g.Logger, slog.Default()) }

func (g *Guard) logPanic(name string, value any) {
	now, last := time.Now().UnixNano(), g.loggedAt.Load()
	if now-last < int64(logInterval) || !g.loggedAt.CompareAndSwap(last, now) {
		return
	}

	stack := debug.Stack()
	awaitLogger(func() {
		// The logger is user code too. If it panics, there is nowhere left to report that.
		defer func() { _ = recover() }()
		g.logger().Error("latchkit: recovered from a panic in a callback",
			"callback", name, "panic", fmt.Sprint(value), "stack", string(stack))
	})
}
