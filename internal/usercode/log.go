package usercode

import (
	"log/slog"
	"time"
)

// logTimeout is how long a Guard waits for the logger.
const logTimeout = time.Second

// Log calls write with the logger, and recovers a panic. It normally returns when the line is
// written. If the logger blocks, Log returns after a second and leaves the line to a goroutine, so
// use it only for lines whose rate is bounded.
func (g *Guard) Log(write func(*slog.Logger)) {
	awaitLogger(func() { g.Call("logger", func() { write(g.logger()) }) })
}

// awaitLogger runs write on a new goroutine, and waits for it for at most logTimeout.
func awaitLogger(write func()) {
	written := make(chan struct{})
	go func() {
		defer close(written)
		write()
	}()

	select {
	case <-written:
	case <-time.After(logTimeout):
	}
}
