package shop

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// runOnPod runs fn in a goroutine. stop ends its context, as SIGTERM would, and returns its error.
func runOnPod(t *testing.T, pod int, fn func(ctx context.Context, locks *core.Locks) error) (stop func() error) {
	ctx, cancel := context.WithCancel(onPod(t.Context(), pod))
	ended := make(chan error, 1)
	go func() { ended <- fn(ctx, locks[pod]) }()
	synctest.Wait()
	return func() error { cancel(); return <-ended }
}

//docs:part docs/jobs.md func reportNightly(

func makeReport(ctx context.Context) (bool, error) { return true, work(ctx) }

// The fake clock starts at midnight. The first report fails.
func TestReportNightly(t *testing.T) {
	nightly := func(ctx context.Context, locks *core.Locks) error { reportNightly(ctx, locks); return nil }
	withPods(t, func(t *testing.T) {
		log, runs := logtest.Capture(t), countWork(time.Minute, errWork)
		stopFirst, stopSecond := runOnPod(t, 0, nightly), runOnPod(t, 1, nightly)
		time.Sleep(2*time.Hour - time.Second)
		wantEqual(t, "runs before 02:00", runs.Load(), 0)
		time.Sleep(23 * time.Hour)
		wantEqual(t, "runs in the first night", runs.Load(), 2)
		time.Sleep(24 * time.Hour)
		wantEqual(t, "runs in two nights", runs.Load(), 3)

		began := time.Now()
		wantError(t, stopFirst(), nil)
		wantError(t, stopSecond(), nil)
		wantEqual(t, "the time to stop", time.Since(began), 0)
		wantEqual(t, "lines in the log", strings.Count(log.String(), "\n"), 1)
		wantEqual(t, "the log has the report's error", strings.Contains(log.String(), errWork.Error()), true)
	})
}

// The fake clock starts at midnight.
func TestJobs_AtMidnight(t *testing.T) {
	job := func(ctx context.Context) error {
		//docs:block docs/jobs.md "invoices:"
		return err
	}
	withPods(t, func(t *testing.T) {
		runs := countWork(0)
		time.Sleep(24*time.Hour - time.Second) // this pod's clock is slow
		wantError(t, job(t.Context()), nil)
		time.Sleep(2 * time.Second)
		wantError(t, job(onPod(t.Context(), 1)), nil)
		wantEqual(t, "runs in one night", runs.Load(), 1)

		time.Sleep(24 * time.Hour)
		wantError(t, job(t.Context()), nil)
		wantEqual(t, "runs in two nights", runs.Load(), 2)
	})
}

func TestJobs_TimeBetweenRuns(t *testing.T) {
	job := func(ctx context.Context) error {
		//docs:block docs/jobs.md "newsletter"
		return err
	}
	withPods(t, func(t *testing.T) {
		runs := countWork(0)
		for i := range 5 { // at 0, 4, 8, 12 and 16 minutes
			wantError(t, job(onPod(t.Context(), i%2)), nil)
			time.Sleep(4 * time.Minute)
		}
		wantEqual(t, "runs", runs.Load(), 2)
	})
}

func TestJobs_NoOverlap(t *testing.T) {
	skipping := func(ctx context.Context, locks *core.Locks) error {
		//docs:block docs/jobs.md busy.Key == "import"
		return err
	}
	waiting := func(ctx context.Context, locks *core.Locks) error {
		//docs:block docs/jobs.md "import:"+hour
		return err
	}
	withPods(t, func(t *testing.T) {
		runs := countWork(70 * time.Minute)
		first := runOnPod(t, 0, waiting)
		time.Sleep(time.Hour)
		wantError(t, skipping(t.Context(), locks[1]), nil)
		wantEqual(t, "runs after the skipped one", runs.Load(), 1)

		began := time.Now()
		wantError(t, waiting(t.Context(), locks[1]), nil)
		wantEqual(t, "the wait and the run", time.Since(began).Round(time.Minute), 80*time.Minute)
		wantError(t, first(), nil)
	})
}

func TestJobs_Hourly(t *testing.T) {
	job := func(ctx context.Context, locks *core.Locks) error {
		//docs:block docs/jobs.md "import:"+hour
		return err
	}

	t.Run("another instance has the run", func(t *testing.T) {
		withPods(t, func(t *testing.T) {
			runs := 0
			work = func(context.Context) error {
				runs++
				wantError(t, job(t.Context(), locks[1]), nil) // during the run
				return nil
			}
			wantError(t, job(t.Context(), locks[0]), nil)
			wantError(t, job(t.Context(), locks[1]), nil)
			wantEqual(t, "runs in one hour", runs, 1)
		})
	})

	t.Run("a lock inside the job is busy", func(t *testing.T) {
		withPods(t, func(t *testing.T) {
			release := hold(t, "stock")
			defer release()
			work = func(ctx context.Context) error {
				return core.Do(ctx, locks[0], "stock", func(context.Context) error { return nil })
			}
			wantError(t, job(t.Context(), locks[0]), core.ErrNotAcquired)
		})
	})
}

func TestJobs_Lead(t *testing.T) {
	lead := func(ctx context.Context, locks *core.Locks) error {
		//docs:block docs/jobs.md core.Lead(ctx, locks, "poller"
		return err
	}
	withPods(t, func(t *testing.T) {
		defer hold(t, "jobs")() // the leader of production.md's program must not exclude this one
		runs := countWork(0)
		stopLeader, stopStandby := runOnPod(t, 0, lead), runOnPod(t, 1, lead)
		time.Sleep(150 * time.Second)
		wantEqual(t, "runs of the leader", runs.Load(), 3)

		wantError(t, stopLeader(), context.Canceled)
		time.Sleep(time.Second)
		wantEqual(t, "runs after the takeover", runs.Load(), 4)
		wantError(t, stopStandby(), context.Canceled)
	})
}

func TestRunScheduler(t *testing.T) {
	withPods(t, func(t *testing.T) {
		var runs [2]atomic.Int32
		work = func(ctx context.Context) error {
			runs[ctx.Value(podKey{}).(int)].Add(1)
			time.Sleep(20 * time.Second)
			return nil
		}
		start := func(pod int) (stop func()) {
			ctx, cancel := context.WithCancel(onPod(t.Context(), pod))
			ended := make(chan error)
			go func() { ended <- runScheduler(ctx) }()
			synctest.Wait()
			return func() { cancel(); wantError(t, <-ended, context.Canceled) }
		}
		stopLeader, stopStandby := start(0), start(1)
		defer stopStandby()

		time.Sleep(3*time.Minute + time.Second)
		began := time.Now()
		stopLeader()
		wantEqual(t, "the leader's wait for its job", time.Since(began), 19*time.Second)
		wantEqual(t, "runs of the leader", runs[0].Load(), 3)
		wantEqual(t, "runs of the standby", runs[1].Load(), 0)

		time.Sleep(2*time.Minute + 30*time.Second)
		wantEqual(t, "runs after the takeover", runs[1].Load(), 2)
	})
}
