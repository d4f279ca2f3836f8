package fallback

import (
	"cmp"
	"slices"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
)

// State returns the state of the breaker. With several nodes it returns the worst state: open,
// then half-open, then closed.
func (b *Backend) State() gobreaker.State {
	worst := gobreaker.StateClosed
	for _, state := range b.States() {
		worst = max(worst, state) // gobreaker's order is closed, half-open, open
	}
	return worst
}

// States returns the state of each breaker by the name of its node. A node appears with the first
// call to it. A backend that is not a Cluster has one node, named "".
func (b *Backend) States() map[string]gobreaker.State {
	b.mu.Lock()
	defer b.mu.Unlock()

	states := make(map[string]gobreaker.State, len(b.nodes))
	for name, n := range b.nodes {
		states[name] = n.breakerState()
	}
	return states
}

// Breakers describes each breaker, sorted by node, as [core.Locks.Breakers] does.
func (b *Backend) Breakers() []core.Breaker {
	b.mu.Lock()
	defer b.mu.Unlock()

	breakers := make([]core.Breaker, 0, len(b.nodes))
	for _, n := range b.nodes {
		breaker := core.Breaker{Node: n.name, State: n.breakerState().String()}
		if n.breakerOpen() {
			breaker.Since, breaker.Err = n.changedAt, n.lastFailure
		}
		breakers = append(breakers, breaker)
	}

	slices.SortFunc(breakers, func(x, y core.Breaker) int { return cmp.Compare(x.Node, y.Node) })
	return breakers
}
