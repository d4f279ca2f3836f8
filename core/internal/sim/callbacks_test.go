package sim

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
)

// faultyCallbacks is a Tracer and a log handler that sometimes panics or blocks. It blocks only
// where the caller does not hold the lock, so the checker's time limits for other callers still apply.
type faultyCallbacks struct {
	slog.Handler
	checker  *checker
	rate     float64
	maxDelay time.Duration

	mu   sync.Mutex
	rand *rand.Rand
}

func (w *world) callbackOptions() []core.Option {
	f := &faultyCallbacks{
		Handler:  slog.DiscardHandler,
		checker:  w.checker,
		rate:     w.badCallbacks,
		maxDelay: min(3*w.ttl, 20*time.Second),
		rand:     w.random(),
	}
	return []core.Option{core.WithTracer(f), core.WithLogger(slog.New(f))}
}

func (f *faultyCallbacks) draw() float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rand.Float64()
}

func (f *faultyCallbacks) mayPanic() {
	if f.draw() < f.rate {
		panic("a callback panics")
	}
}

func (f *faultyCallbacks) mayBlockOrPanic() {
	if f.draw() < 0.5 {
		time.Sleep(time.Duration(f.draw() * float64(f.maxDelay)))
	}
	f.mayPanic()
}

func (f *faultyCallbacks) Enabled(context.Context, slog.Level) bool { return true }

func (f *faultyCallbacks) Handle(_ context.Context, r slog.Record) error {
	if r.Level < slog.LevelError { // a recovered panic is logged within the call that caused it
		f.mayBlockOrPanic()
	}
	return nil
}

func (f *faultyCallbacks) AcquireStart(ctx context.Context, _ core.AcquireStart) context.Context {
	f.mayPanic()
	return ctx
}

func (f *faultyCallbacks) AcquireEnd(context.Context, core.AcquireEnd) any {
	f.mayPanic()
	return nil
}

func (f *faultyCallbacks) ReleaseStart(ctx context.Context, _ core.ReleaseStart) context.Context {
	f.mayPanic()
	return ctx
}

func (f *faultyCallbacks) HoldEnd(e core.HoldEnd) {
	if e.Reason != "" {
		f.mayBlockOrPanic()
	}
	f.mayPanic()
}

func (f *faultyCallbacks) WaitStart(ctx context.Context, _ string) {
	if c, ok := ctx.Value(claimKey{}).(*claim); ok && f.draw() < 2*f.rate {
		delay := time.Duration(f.draw() * float64(f.maxDelay))
		f.checker.onTracerBlocks(c, delay)
		time.Sleep(delay)
	}
	f.mayPanic()
}

func (f *faultyCallbacks) WaitEnd(context.Context, string)             { f.mayPanic() }
func (f *faultyCallbacks) HoldStart(core.HoldStart)                    { f.mayPanic() }
func (f *faultyCallbacks) ReleaseEnd(context.Context, core.ReleaseEnd) { f.mayPanic() }
func (f *faultyCallbacks) Renewed(core.Renewal)                        { f.mayBlockOrPanic() }
func (f *faultyCallbacks) Breaker(core.BreakerEvent)                   { f.mayBlockOrPanic() }
func (f *faultyCallbacks) ClockOffset(string, string, time.Duration)   { f.mayPanic() }
