package fallback

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/errcause"
)

// checkDrainLocked returns an error while [WithDrain] holds back the node's local grants. Nobody
// is known to hold the key, so it is unavailable rather than busy.
func (n *node) checkDrainLocked() error {
	remaining := n.backend.settings.drain - time.Since(n.changedAt)
	if remaining <= 0 {
		return nil
	}
	return n.breakerOpenErrorLocked(fmt.Sprintf("fallback.WithDrain delays local locks for another %v", remaining.Round(time.Millisecond)))
}

// breakerOpenErrorLocked returns the error of a call that is neither sent nor served locally.
func (n *node) breakerOpenErrorLocked(why string) error {
	// The failure is quoted, not wrapped, because it belongs to another call.
	err := fmt.Errorf("%w: the circuit breaker is open and %s (last failure: %v)", driver.ErrUnsent, why, n.lastFailure) //nolint:errorlint // see above
	return errcause.BreakerOpen.Mark(err)
}

// watchDrainLocked makes the end of a drain call wake, until stop is called.
func (n *node) watchDrainLocked(wake func(turn string)) (stop func()) {
	b := n.backend
	if b.settings.drain == 0 {
		return func() {}
	}

	n.drainWatchers[&wake] = struct{}{}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(n.drainWatchers, &wake)
	}
}

// scheduleDrainEnd wakes the node's waiters when the drain that begins now is over.
func (n *node) scheduleDrainEnd() {
	b := n.backend
	if b.settings.drain == 0 {
		return
	}

	time.AfterFunc(b.settings.drain, func() {
		b.mu.Lock()
		watchers := slices.Collect(maps.Keys(n.drainWatchers))
		b.mu.Unlock()

		for _, wake := range watchers {
			(*wake)("")
		}
	})
}
