package model

import (
	"flag"
	"strings"
	"testing"
	"time"
)

// long is set by make model. The large models take minutes.
var long = flag.Bool("long", false, "explore the large models too")

const maxStates = 12_000_000

func explore(t *testing.T, r Rules) *Violation {
	t.Helper()
	start := time.Now()
	states, all, violation := Explore(r, maxStates)
	t.Logf("%+v: %d states in %v", r, states, time.Since(start).Round(time.Millisecond))
	if violation == nil && !all && !*long {
		t.Errorf("there are more than %d states", maxStates)
	}
	return violation
}

var (
	dataLoss  = Rules{Nodes: 3, TTL: 1, Attempts: 2, Losses: 2}
	skewed    = Rules{Nodes: 3, TTL: 2, Attempts: 2, Ticks: 2, Ahead: []byte{1}}
	farSkewed = Rules{Nodes: 3, TTL: 2, Attempts: 2, Ticks: 2, Ahead: []byte{5}}
	empty     = Rules{Nodes: 3, TTL: 1, Attempts: 2, Losses: 1, Start: true}
)

func TestRedLock_InvariantsHold(t *testing.T) {
	models := []Rules{{Nodes: 3, TTL: 1, Attempts: 2, Losses: 1}}
	if *long {
		models = append(models, dataLoss, skewed, farSkewed, empty, Rules{Nodes: 3, TTL: 2, Attempts: 2, Losses: 2},
			Rules{Nodes: 3, TTL: 2, Attempts: 3, Losses: 2}, Rules{Nodes: 5, TTL: 1, Attempts: 2, Losses: 2}, Rules{Nodes: 5, TTL: 1, Attempts: 2, Ticks: 2, Ahead: []byte{5}})
	}
	for _, r := range models {
		if f := explore(t, r); f != nil {
			t.Errorf("the invariant %q is violated by:\n  %s", f.Invariant, strings.Join(f.Trace, "\n  "))
		}
	}
}

// Without any one rule an invariant is violated, and the model finds that.
func TestRedLock_EachRuleIsNeeded(t *testing.T) {
	for _, c := range []struct {
		without  string
		violated string
		model    Rules
		disable  func(*Rules)
	}{
		{"sending the fence", "fence", farSkewed, func(r *Rules) { r.NoWriteBack = true }},
		{"the last fence in a release", "fence", skewed, func(r *Rules) { r.NoLastFence = true }},
		{"quarantine", "two clients hold", dataLoss, func(r *Rules) { r.NoQuarantine = true }},
		{"enrolment", "two clients hold", dataLoss, func(r *Rules) { r.NoEnrolment = true }},
		{"all nodes for a first start", "two clients hold", dataLoss, func(r *Rules) { r.MajorityIsFirstStart = true }},
		{"all nodes empty at once", "two clients hold", empty, func(r *Rules) { r.SequentialFirstStart = true }},
	} {
		t.Run(c.without, func(t *testing.T) {
			if c.model.Start && !*long {
				t.Skip("too large without -long, which make model sets")
			}
			c.disable(&c.model)
			if f := explore(t, c.model); f == nil {
				t.Error("no invariant is violated without it")
			} else if !strings.Contains(f.Invariant, c.violated) {
				t.Errorf("%s, want %q", f.Invariant, c.violated)
			}
		})
	}
}
