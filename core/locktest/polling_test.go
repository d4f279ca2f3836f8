package locktest_test

import (
	"context"
	"errors"
	"path"
	"slices"
	"sync"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/core/locktest"
)

// polling is a backend like a SQL table: exclusive locks only, no wake-ups and no wait queue.
type polling struct {
	core.Backend
	driver.Inspector
}

func newPolling() polling {
	local := core.Local()
	return polling{Backend: local, Inspector: local.(driver.Inspector)}
}

func (p polling) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Kind != driver.Exclusive || h.Fair {
		return driver.Grant{}, driver.Invalid("Acquire", h.Kind, "a plain exclusive lock")
	}

	h.Turn = ""
	grant, err := p.Backend.Acquire(ctx, h)
	var busy *driver.NotAcquiredError
	if errors.As(err, &busy) {
		busy.Silent = true
	}
	return grant, err
}

func (polling) Watch(driver.Key, func(string)) (stop func()) { return func() {} }

func (p polling) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	info, err := p.Inspector.Inspect(ctx, key)
	info.Waiters = -1
	return info, err
}

// testPolling checks that both suites skip only the tests of the missing lock modes and of wake-ups.
func testPolling(t *testing.T) {
	var mu sync.Mutex
	var skipped []string
	newBackend := func(t *testing.T) core.Backend {
		t.Cleanup(func() {
			mu.Lock()
			defer mu.Unlock()
			if t.Skipped() {
				skipped = append(skipped, path.Base(t.Name()))
			}
		})
		return newPolling()
	}

	drivertest.Run(t, newBackend)
	locktest.Run(t, newBackend)

	maySkip := []string{
		// Wake-ups and the wait queue.
		"WatchersAreWoken", "Watch_WakesFirstWaiter", "Inspect_Waiters",
		// Read-write locks.
		"ReadersShareAndWritersDoNot", "Shared_WaitingWriterBlocksReaders", "KindsExcludeEachOther", "EachHolderHasItsOwnDeadline",
		"CompletedBesideOtherHolders", "ReadersShare", "ReadersWakeTogether", "WaitingWriterBlocksReaders",
		"WaitingWriterBesideOwnReader", "CancelledWriterUnblocksReaders", "ReaderDeadlines", "DowngradeAndUpgrade", "CooldownBesideReaders",
		// Semaphores.
		"LimitIsExact", "LimitUnderContention", "PermitWakesWaiter", "ExpiredPermit", "DifferentLimits",
		// Fair locks and replicas.
		"FairIsInOrderOfArrival", "Fair_SkipsDeadWaiters", "FairKeepsPlacesWhileTheKeyIsHeld", "FairOrder", "FairRetriesDoNotPass",
		"FairNewcomerDoesNotPass", "FairOrderAfterLongHold", "FairUnderContention", "ReplicasOrNoHold",
	}
	for _, name := range skipped {
		if !slices.Contains(maySkip, name) {
			t.Errorf("%s was skipped", name)
		}
	}
}
