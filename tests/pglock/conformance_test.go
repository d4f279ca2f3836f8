//go:build unix

package pglock_test

import (
	"path"
	"regexp"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestConformance_Engine(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		locktest.Run(t, func(t *testing.T) core.Backend {
			checkSkip(t)
			db.exec("DELETE FROM latchkit_locks") // the subtests run one after the other
			return db.backend()
		})
	})
}

func TestConformance_Driver(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		drivertest.Run(t, func(t *testing.T) core.Backend {
			checkSkip(t)
			return db.backend()
		})
	})
}

// maySkip matches the subtests of read-write locks, semaphores, fair locks, replicas and wake-ups.
var maySkip = regexp.MustCompile(`Reader|Writer|^DowngradeAndUpgrade$|^KindsExcludeEachOther$|^EachHolderHasItsOwnDeadline$|` +
	`^CompletedBesideOtherHolders$|Limit|Permit|^Fair|^Replicas|^Watch|^Inspect_Waiters$`)

func checkSkip(t *testing.T) {
	t.Cleanup(func() {
		if t.Skipped() && !maySkip.MatchString(path.Base(t.Name())) {
			t.Error("pglock supports what this test needs, but it was skipped")
		}
	})
}
