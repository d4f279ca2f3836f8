package locktest

import (
	"context"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/memory"
)

// degraded is an in-memory backend that presents itself as a fallback with an open breaker.
type degraded struct{ *memory.Store }

func newDegraded() degraded { return degraded{memory.New()} }

// Acquire implements [driver.Backend].
func (d degraded) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	h.Replicas = 0 // a fallback ignores WithReplicas
	return degrade(d.Store.Acquire(ctx, h))
}

// Extend implements [driver.Backend].
func (d degraded) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	return degrade(d.Store.Extend(ctx, h))
}

func degrade(_ driver.Grant, err error) (driver.Grant, error) {
	if err != nil {
		return driver.Grant{}, err
	}
	return driver.Grant{Degraded: driver.BreakerOpen}, nil
}

// Report implements [driver.Reporter].
func (d degraded) Report(notify func(event any)) {
	notify(driver.BreakerEvent{
		Backend: d.Name(),
		To:      driver.BreakerOpen,
		At:      time.Now(),
		Err:     fmt.Errorf("%w: simulated by locktest.NewDegraded", driver.ErrUnavailable),
	})
}
