package model

import (
	"flag"
	"strings"
	"testing"
	"time"
)

// long is set by make model. The large models take minutes.
var long = flag.Bool("long", false, "explore the large models too")

// maxStates keeps a model that has grown from taking all memory.
const maxStates = 12_000_000

// The package comment and docs/internals/guarantees.md list the sizes of these models.
var (
	dataLoss       = Rules{Nodes: 3, TTL: 1, Attempts: 2, Losses: 2}
	longTTL        = Rules{Nodes: 3, TTL: 2, Attempts: 2, Losses: 2}
	skewed         = Rules{Nodes: 3, TTL: 2, Attempts: 2, Ticks: 2, Ahead: []byte{1}}
	farSkewed      = Rules{Nodes: 3, TTL: 2, Attempts: 2, Ticks: 2, Ahead: []byte{5}}
	empty          = Rules{Nodes: 3, TTL: 1, Attempts: 2, Losses: 1, Start: true}
	threeAttempts  = Rules{Nodes: 3, TTL: 2, Attempts: 3, Losses: 2}
	dataLossOfFive = Rules{Nodes: 5, TTL: 1, Attempts: 2, Losses: 2}
	skewedOfFive   = Rules{Nodes: 5, TTL: 1, Attempts: 2, Ticks: 1, Ahead: []byte{5}, Reduced: true}
)

// explore returns the shortest violation in a model, or nil if there is none. It fails the test if
// the model is too large to tell.
func explore(t *testing.T, r Rules) *Violation {
	t.Helper()
	if isLarge := r.Nodes > 3 || r.Attempts > 2; isLarge && !*long {
		t.Skip("too large without -long, which make model sets")
	}

	start := time.Now()
	states, all, violation := Explore(r, maxStates)
	t.Logf("%d states in %v", states, time.Since(start).Round(time.Millisecond))
	if violation == nil && !all {
		t.Fatalf("the search stopped at the limit of %d states, so it proves nothing; shrink the model", maxStates)
	}
	return violation
}

func TestRedLock_InvariantsHold(t *testing.T) {
	for _, c := range []struct {
		name  string
		model Rules
	}{
		{"data loss", dataLoss},
		{"data loss with a long TTL", longTTL},
		{"clock skew within the TTL", skewed},
		{"clock skew beyond the TTL", farSkewed},
		{"first start", empty},
		{"three attempts", threeAttempts},
		{"five nodes with data loss", dataLossOfFive},
		{"five nodes with clock skew", skewedOfFive},
	} {
		t.Run(c.name, func(t *testing.T) {
			if f := explore(t, c.model); f != nil {
				t.Errorf("the invariant %q is violated by:\n  %s", f.Invariant, strings.Join(f.Trace, "\n  "))
			}
		})
	}
}

// Without any one rule an invariant is violated, and the model finds that. The case with five nodes
// shows that their model, which had to be small, can still fail.
func TestRedLock_EachRuleIsNeeded(t *testing.T) {
	for _, c := range []struct {
		without  string
		violated string
		model    Rules
		disable  func(*Rules)
	}{
		{"sending the fence", "fence", farSkewed, func(r *Rules) { r.NoWriteBack = true }},
		{"sending the fence to five nodes", "fence", skewedOfFive, func(r *Rules) { r.NoWriteBack = true }},
		{"the last fence in a release", "fence", skewed, func(r *Rules) { r.NoLastFence = true }},
		{"quarantine", "two clients hold", dataLoss, func(r *Rules) { r.NoQuarantine = true }},
		{"enrolment", "two clients hold", dataLoss, func(r *Rules) { r.NoEnrolment = true }},
		{"all nodes for a first start", "two clients hold", dataLoss, func(r *Rules) { r.MajorityIsFirstStart = true }},
		{"all nodes empty at once", "two clients hold", empty, func(r *Rules) { r.SequentialFirstStart = true }},
	} {
		t.Run(c.without, func(t *testing.T) {
			c.disable(&c.model)
			if f := explore(t, c.model); f == nil {
				t.Error("no invariant is violated without it")
			} else if !strings.Contains(f.Invariant, c.violated) {
				t.Errorf("%s, want %q", f.Invariant, c.violated)
			}
		})
	}
}
