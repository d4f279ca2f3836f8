package chaos

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
)

// check stops the workers and checks the holds that they reported.
func (a *arena) check(r *scenario, recovered time.Duration) result {
	a.Helper()
	a.stopWorkers()
	keys := map[string][]*hold{}
	res := result{scenario: r, runs: 1, recovered: recovered}
	for _, all := range a.recordings() {
		for _, h := range all.byID {
			if h.Start == 0 {
				continue
			}
			keys[h.Key] = append(keys[h.Key], h)
			res.holds++
			if h.Lost != 0 {
				res.lost++
			}
		}
	}
	var violations []string
	for _, all := range keys {
		slices.SortFunc(all, func(a, b *hold) int { return cmp.Compare(a.Start, b.Start) })
		found := overlaps(all, (*hold).trustedEnd)
		res.overlaps += len(found)
		switch r.guarantee {
		case fenced:
			found = overlaps(all, a.notifiedBy)
		case onlyFenced:
			found = nil
		}
		violations = append(append(violations, found...), fenceViolations(all, r.guarantee == excluded)...)
		res.late += countLate(all)
	}
	drift := clockDrift(a.start)
	if drift.Abs() > 2*time.Millisecond {
		a.Logf("THIS HOST'S CLOCK WAS SET OR SLEWED: by %v in %v. Its servers end leases by it, and holders do not.", drift, time.Since(a.start))
		if len(violations) > 0 {
			a.Error("the violations below may come from that clock; run the test again on a steady one")
		}
	}
	for _, text := range violations[:min(5, len(violations))] {
		a.Errorf("%s\n(one of %d)", text, len(violations))
	}
	return res
}

// recordings returns the holds that the workers and the victims have reported.
func (a *arena) recordings() []*holds {
	all := []*holds{&a.victims}
	for _, w := range a.workers {
		all = append(all, &w.holds)
	}
	return all
}

// clockDrift returns how much the wall clock has gained on the monotonic clock since a moment.
func clockDrift(since time.Time) time.Duration {
	now := time.Now()
	return now.Round(0).Sub(since.Round(0)) - now.Sub(since)
}

// notifiedBy returns the time before which a second holder is a violation even if the server lost h,
// because h's holder must learn of the loss within a TTL. A victim checks that itself.
func (a *arena) notifiedBy(h *hold) int64 {
	if h.Process == a.victimRecorder.process {
		return h.Start
	}
	return h.knownEnd() - int64(a.workerConfig.TTL)
}

// overlaps describes the holds of a key that were granted while conflicting ones had not ended.
// holds must be sorted by Start.
func overlaps(holds []*hold, trustedEnd func(*hold) int64) (violations []string) {
	for i, h := range holds {
		if h.trustedEnd() <= h.Start {
			continue
		}
		beside, limit := []*hold{}, max(1, h.Limit)
		alike := true
		for _, other := range holds[:i] {
			if trustedEnd(other) > h.Start {
				beside, alike = append(beside, other), alike && other.Kind == h.Kind
			}
		}
		if len(beside) > 0 && (!alike || h.Kind != core.Shared && len(beside) >= limit) {
			violations = append(violations, fmt.Sprintf("overlapping holders:\n%v\n%v", beside, h))
		}
	}
	return violations
}

// fenceViolations describes the holds of a key whose token does not exceed that of an earlier hold.
// A hold is certainly earlier if its Acquire returned before the other's was called, or, under
// exclusion, if it ended before the other began. Without exclusion the server may lose a key, and
// docs/safety.md then makes an exception for a hand-off.
func fenceViolations(holds []*hold, excluding bool) (violations []string) {
	for i, h := range holds {
		for _, other := range holds[:i] {
			bothExclusive := h.Kind == core.Exclusive && other.Kind == core.Exclusive
			bothLived := h.Start < h.trustedEnd() && other.Start < other.trustedEnd()
			endedBefore := bothExclusive && bothLived && other.trustedEnd() <= h.Start
			before := other.Start < h.Requested || excluding && endedBefore
			outOfOrder := h.Fence == other.Fence || before && h.Fence < other.Fence
			if !outOfOrder {
				continue
			}

			handOffExplains := racesHandOff(holds, h, other) || racesHandOff(holds, other, h)
			if excluding || !handOffExplains {
				violations = append(violations, fmt.Sprintf("fences do not grow:\n%v\n%v", other, h))
				break
			}
		}
	}
	return violations
}

// racesHandOff reports whether h was handed off, and the server may have granted other to another
// process between the grant that h stems from and the start of h.
func racesHandOff(holds []*hold, h, other *hold) bool {
	granted := h
	for from := handedOffBy(holds, h); from != nil; from = handedOffBy(holds, from) {
		granted = from
	}

	inWindow := granted.Requested < other.Start && other.Requested < h.Start
	return granted != h && other.Process != h.Process && inWindow
}

// handedOffBy returns the hold that passed its lock to h, or nil. A hand-off stays in the process,
// and gives the next token.
func handedOffBy(holds []*hold, h *hold) *hold {
	if h.Kind != core.Exclusive || h.Fair {
		return nil
	}

	for _, from := range holds {
		sameLock := from.Process == h.Process && from.request == h.request
		releasedBefore := from.Released != 0 && from.Released <= h.Start
		if sameLock && releasedBefore && from.Fence+1 == h.Fence {
			return from
		}
	}
	return nil
}

// countLate counts the exclusive holders that were still working when the next one got the key.
func countLate(holds []*hold) (n int) {
	for i, h := range holds {
		if i > 0 && h.Kind == core.Exclusive && holds[i-1].Kind == core.Exclusive && (holds[i-1].Released == 0 || holds[i-1].Released > h.Start) {
			n++
		}
	}
	return n
}

// result is the figures of a scenario.
type result struct {
	scenario                          *scenario
	runs, holds, lost, overlaps, late int
	recovered                         time.Duration
}

// table collects results over all scenarios.
type table struct {
	mu        sync.Mutex
	scenarios map[*scenario]result
}

func (t *table) add(r result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	sum := t.scenarios[r.scenario]
	t.scenarios[r.scenario] = result{r.scenario, sum.runs + r.runs, sum.holds + r.holds, sum.lost + r.lost, sum.overlaps + r.overlaps, sum.late + r.late,
		max(sum.recovered, r.recovered)}
}

// print logs the table as Markdown, and writes it to the file that -chaos.table names.
func (t *table) print(tb testing.TB) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := "| Fault | What must happen | Runs | Holds | Lost | Overlaps | Late, with the smaller fence | Back at work after |\n" +
		"|---|---|--:|--:|--:|--:|--:|--:|\n"
	for i := range scenarios {
		if r := t.scenarios[&scenarios[i]]; r.runs > 0 {
			text += fmt.Sprintf("| `%s` %s | %s | %d | %d | %d | %d | %d | %v |\n", r.scenario.name, r.scenario.fault, r.scenario.guarantee, r.runs, r.holds, r.lost,
				r.overlaps, r.late, r.recovered.Round(10*time.Millisecond))
		}
	}
	tb.Logf("\n%s", text)
	if *chaosTable != "" {
		if err := os.WriteFile(*chaosTable, []byte(text), 0o644); err != nil {
			tb.Error(err)
		}
	}
}
