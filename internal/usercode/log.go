package usercode

import (
	"log/slog"
	"time"
)

// logTimeout is how long Log waits for the logger.
const logTimeout = time.Second

// Log calls write with the logger, and recovers a panic. It normally returns when the line is
// written. If the logger blocks, Log returns after a second and leaves the line to a goroutine, so
// use it only for lines whose rate is bounded.
func (g *Guard) Log(write func(*slog.Logger)) {
	written := make(chan struct{})
	go func() {
		defer close(written)
		g.Call("logger", func() { write(g.Logger) })
	}()

	select {
	case <-written:
	case <-time.After(logTimeout):
	}
}
