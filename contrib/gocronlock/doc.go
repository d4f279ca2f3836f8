// Package gocronlock runs the jobs of gocron v2 on one of several machines.
//
//	logErrors := gocron.WithEventListeners(gocron.AfterJobRunsWithError(func(_ uuid.UUID, job string, err error) {
//		slog.Error("job failed", "job", job, "error", err)
//	}))
//	scheduler, err := gocron.NewScheduler()
//	if err != nil {
//		return err
//	}
//	_, err = scheduler.NewJob(gocron.DurationJob(5*time.Minute), gocron.NewTask(work), gocron.WithName("sync"), logErrors,
//		gocron.WithDistributedJobLocker(gocronlock.NewLocker(locks, 5*time.Minute)))
//	if err != nil {
//		return err
//	}
//	scheduler.Start()
//	<-ctx.Done()
//	return scheduler.Shutdown()
//
// locks is an engine from [core.New], without a fallback. Close it after the scheduler's Shutdown.
// Without logErrors, gocron drops a job's error. uuid is github.com/google/uuid.
//
// With a [Locker], each run goes to the machine that asks first. With an [Elector], one machine is
// the leader. It runs only the jobs that it has, so register the same jobs on every machine, and give
// each service its own key.
//
// gocron does not tell a job when its lock is lost, for example while the machine is paused. If two
// runs at once would do harm, also use [core.Do] under another key than the job's name. Its context
// ends with the lease.
//
// By default a DurationJob never runs if processes live for less than its interval, so use CronJob
// then. The [guide to jobs] has more examples.
//
// [guide to jobs]: https://github.com/latchkit/latchkit/blob/main/docs/jobs.md#gocron
package gocronlock
