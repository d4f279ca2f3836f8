package locktest

import (
	"slices"
	"testing"

	"github.com/latchkit/latchkit/core"
)

// Run checks that an engine over a custom Backend keeps latchkit's guarantees. It calls newBackend
// once for each subtest, which must return a Backend whose data no other test uses, and register
// its cleanup with t. Two engines over that Backend stand for two processes. Subtests of lock modes
// that the Backend rejects with [core.ErrInvalidOption] are skipped. Those of Inspect and
// ForceRelease run if it is a driver.Inspector, whether or not it counts waiters.
//
// The suite injects no faults, so a Backend needs its own tests of the errors that it returns when
// its server fails. Package [github.com/latchkit/latchkit/core/driver] states the rules. Run
// [github.com/latchkit/latchkit/core/driver/drivertest] too, which checks them call by call and
// covers stored results. Some subtests lose leases on purpose, so expect "lease lost" in the log.
func Run(t *testing.T, newBackend func(t *testing.T) core.Backend) {
	for _, c := range slices.Concat(basicCases, handOffCases, modeCases, featureCases) {
		t.Run(c.name, func(t *testing.T) {
			c.test(&fixture{T: t, backend: newBackend(t)})
		})
	}
}

type testCase struct {
	name string
	test func(f *fixture)
}
