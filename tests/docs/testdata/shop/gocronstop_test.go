package shop

import (
	"context"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/latchkit/latchkit/contrib/gocronlock"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// The advice of jobs.md for a job that is running at Shutdown needs both of its parts. The test uses
// the real clock, because Shutdown spins while it waits.
func TestGocron_ShutdownLetsAJobFinish(t *testing.T) {
	for name, c := range map[string]struct {
		isDetached              bool
		stopTimeout             time.Duration
		wantJob, wantOfShutdown error
	}{
		"as advised":           {true, time.Hour, nil, nil},
		"no WithoutCancel":     {false, time.Hour, context.Canceled, nil},
		"a short stop timeout": {true, time.Millisecond, nil, gocron.ErrStopJobsTimedOut},
	} {
		for _, mode := range []string{"locker", "elector"} {
			t.Run(mode+"/"+name, func(t *testing.T) {
				startPodsOnRedis(t)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()

				started, finish, result := make(chan context.Context, 1), make(chan struct{}), make(chan error, 1)
				task := func(ctx context.Context) {
					started <- ctx
					if c.isDetached {
						ctx = context.WithoutCancel(ctx)
					}
					<-finish
					result <- ctx.Err()
				}
				scheduler := startGocron(ctx, t, mode, c.stopTimeout, task)
				testwait.Until(t, "the job to start", func() bool { return len(started) == 1 })
				taskCtx := <-started

				stop()
				shutdown := make(chan error, 1)
				go func() { shutdown <- scheduler.Shutdown() }()
				<-taskCtx.Done()
				wantEqual(t, "the key is held during the shutdown", isHeld(t, "sync"), true)

				if c.wantOfShutdown != nil {
					testwait.Until(t, "Shutdown to give up", func() bool { return len(shutdown) == 1 })
				}
				close(finish)
				err := <-shutdown
				if c.wantOfShutdown == nil {
					wantEqual(t, "the job has ended when Shutdown returns", len(result), 1)
				}
				wantError(t, err, c.wantOfShutdown)
				wantError(t, <-result, c.wantJob)
			})
		}
	}
}

// startGocron runs task at once, under the key sync of a locker or an elector.
func startGocron(ctx context.Context, t *testing.T, mode string, stopTimeout time.Duration, task func(context.Context)) gocron.Scheduler {
	t.Helper()
	options := []gocron.SchedulerOption{gocron.WithStopTimeout(stopTimeout)}
	jobOptions := []gocron.JobOption{gocron.WithName("sync"), gocron.WithStartAt(gocron.WithStartImmediately())}
	if mode == "elector" {
		options = append(options, gocron.WithDistributedLocker(gocronlock.NewElector(ctx, locks[0], "sync")))
	} else {
		jobOptions = append(jobOptions, gocron.WithDistributedJobLocker(gocronlock.NewLocker(locks[0], time.Hour)))
	}

	scheduler, err := gocron.NewScheduler(options...)
	wantError(t, err, nil)
	_, err = scheduler.NewJob(gocron.DurationJob(time.Hour), gocron.NewTask(task), jobOptions...)
	wantError(t, err, nil)
	scheduler.Start()
	return scheduler
}
