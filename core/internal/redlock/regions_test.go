package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/internal/redlock"
)

// regions has the round trips from each of three regions to the node in each of them.
var regions = [][]time.Duration{
	{0, 30 * time.Millisecond, 140 * time.Millisecond},
	{30 * time.Millisecond, 0, 70 * time.Millisecond},
	{140 * time.Millisecond, 70 * time.Millisecond, 0},
}

// The duplicate that loses a vote holds its nearest node until its farthest one has replied. If that
// node missed the result, the work would run again after one other node has lost its data.
func TestOnce_RaceAcrossRegionsReachesAllNodes(t *testing.T) {
	for first := range regions {
		for second := range regions {
			for lag := time.Duration(0); lag < 100*time.Millisecond; lag += 4 * time.Millisecond {
				synctest.Test(t, func(t *testing.T) {
					race := fmt.Sprintf("a start in region %d, and one in region %d after %v", first, second, lag)
					backends := redlock.NewInRegions(regions[first], regions[second])
					if runs := raceJobs(t, backends, lag); runs != 1 {
						t.Errorf("%s: the work ran %d times, want once", race, runs)
					}
					if missed := redlock.NodesWithoutCompletion(backends[0], "report"); len(missed) > 0 {
						t.Errorf("%s: after Close, %v lack the result, want it on all nodes", race, missed)
					}
					time.Sleep(10 * time.Second) // let the background work finish
				})
			}
		}
	}
}

// raceJobs starts a job on each backend, lag after the one before. It returns when all have closed their
// engines, and reports how often the work ran.
func raceJobs(t *testing.T, backends []*redlock.RedLock, lag time.Duration) int32 {
	t.Helper()
	var runs atomic.Int32
	work := func(context.Context) (int32, error) {
		time.Sleep(10 * time.Millisecond)
		return runs.Add(1), nil
	}

	var engines []*core.Locks
	for _, backend := range backends {
		locks, err := core.New(backend)
		if err != nil {
			t.Fatal(err)
		}
		engines = append(engines, locks)
	}

	var jobs sync.WaitGroup
	for _, locks := range engines {
		jobs.Go(func() {
			_, err := core.Once(t.Context(), locks, "report", time.Hour, work, core.WithWait(time.Minute))
			if err := errors.Join(err, locks.Close(t.Context())); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(lag)
	}
	jobs.Wait()
	return runs.Load()
}
