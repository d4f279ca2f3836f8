package mutants

import (
	"flag"
	"slices"
	"testing"
)

var runsTests = flag.Bool("mutants.run", false, "run each mutant's test; otherwise only check that its edits apply")

const root = "../.."

// mutant is a broken variant of the library.
type mutant struct {
	name    string // what a user would see
	edits   []edit
	foundBy test
}

var areas = []struct {
	name    string
	mutants []mutant
}{
	{"engine", engineMutants},
	{"memory", memoryMutants},
	{"redis", redisMutants},
	{"redlock", redlockMutants},
	{"fallback", fallbackMutants},
	{"admission", admissionMutants},
	{"pglock", pglockMutants},
	{"sqllock", sqllockMutants},
	{"gocronlock", gocronlockMutants},
	{"checkout", checkoutMutants},
	{"payments", paymentsMutants},
	{"webhook", webhookMutants},
	{"frameworks", frameworksMutants},
	{"simulation", simulationMutants},
}

// The mutants run one at a time, because a test that fails for lack of CPU would count as a finding.
func TestMutantsAreFound(t *testing.T) {
	var passing []test
	for _, area := range areas {
		for _, m := range area.mutants {
			t.Run(area.name+": "+m.name, func(t *testing.T) {
				overlay := writeOverlay(t, m.edits)
				if !*runsTests {
					return
				}

				got, output := m.foundBy.run(t, overlay)
				if got != failed {
					t.Fatalf("with the mutant, %s %s, want it to fail:\n%s", m.foundBy.name, got, output)
				}
				t.Logf("%s failed:\n%s", m.foundBy.name, summarize(output))

				if control := inFailedWorld(m.foundBy, output); !slices.Contains(passing, control) {
					if got, output := control.run(t, ""); got != passed {
						t.Fatalf("without the mutant, %s %s, want it to pass:\n%s", control.name, got, output)
					}
					passing = append(passing, control)
				}
			})
		}
	}
}
