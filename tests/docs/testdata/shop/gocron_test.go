package shop

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// A gocronBlock schedules work for every five minutes, until ctx ends.
type gocronBlock func(ctx context.Context, locks *core.Locks) error

func TestGocron(t *testing.T) {
	for name, schedule := range map[string]gocronBlock{
		"locker": func(ctx context.Context, locks *core.Locks) error {
			//docs:block docs/jobs.md logErrors :=
			//docs:block docs/jobs.md gocronlock.NewLocker(
			return nil
		},
		"elector": func(ctx context.Context, locks *core.Locks) error {
			//docs:block docs/jobs.md logErrors :=
			//docs:block docs/jobs.md gocronlock.NewElector(
			return nil
		},
		"package comment": func(ctx context.Context, locks *core.Locks) error {
			//docs:block contrib/gocronlock/doc.go gocronlock.NewLocker(
			return nil
		},
	} {
		t.Run(name+"/takeover", func(t *testing.T) { withPods(t, schedule.testTakeover) })
		t.Run(name+"/log", func(t *testing.T) { withPods(t, schedule.testLog) })
	}
}

func (schedule gocronBlock) testTakeover(t *testing.T) {
	// gocron's Shutdown spins while it waits, which stops the fake clock, so the job must end with its
	// context.
	var runs, interrupted atomic.Int32
	work = func(ctx context.Context) error {
		runs.Add(1)
		select {
		case <-time.After(5 * time.Second):
		case <-ctx.Done():
			interrupted.Add(1)
		}
		return nil
	}
	stopFirst := runOnPod(t, 0, schedule)
	time.Sleep(time.Minute)
	stopSecond := runOnPod(t, 1, schedule)
	time.Sleep(14*time.Minute + time.Second)
	wantEqual(t, "runs in 15 minutes", runs.Load(), 3)

	wantError(t, stopFirst(), nil)
	wantEqual(t, "jobs that the shutdown has stopped", interrupted.Load(), 1)

	time.Sleep(7 * time.Minute)
	wantEqual(t, "the second pod has taken over", runs.Load() > 3, true)
	wantError(t, stopSecond(), nil)
}

// testLog checks that each run that fails is logged, and none that succeeds or is skipped. The first
// pod runs the job after 5, 10 and 15 minutes, and the second skips it a minute after each.
func (schedule gocronBlock) testLog(t *testing.T) {
	log, runs := logtest.Capture(t), countWork(0, nil, errWork, errWork)
	stopFirst := runOnPod(t, 0, schedule)
	time.Sleep(time.Minute)
	stopSecond := runOnPod(t, 1, schedule)

	time.Sleep(5*time.Minute + time.Second)
	wantEqual(t, "runs after the first was due on both pods", runs.Load(), 1)
	wantEqual(t, "the log after a success and a skipped run", log.String(), "")

	time.Sleep(10 * time.Minute)
	wantEqual(t, "runs after the third was due on both pods", runs.Load(), 3)
	wantEqual(t, "lines in the log", strings.Count(log.String(), "\n"), 2)
	wantEqual(t, "lines with the job's error", strings.Count(log.String(), `error="the work failed"`), 2)

	wantError(t, stopSecond(), nil)
	wantError(t, stopFirst(), nil)
}
