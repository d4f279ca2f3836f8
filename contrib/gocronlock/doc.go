// Package gocronlock runs the jobs of gocron v2 on one of several machines.
//
//	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
//	scheduler, err := gocron.NewScheduler()
//	job, err := scheduler.NewJob(gocron.DurationJob(5*time.Minute), gocron.NewTask(sync), gocron.WithName("sync"),
//		gocron.WithDistributedJobLocker(gocronlock.NewLocker(locks, 5*time.Minute)))
//
// With a [Locker], each run goes to the machine that asks first. With an [Elector], one machine is
// the leader and runs all jobs.
//
// gocron does not tell a job when its lock is lost, for example while the machine is paused. If two
// runs at once would do harm, also run the job under [core.Do] or [core.Once], whose context ends
// with the lease.
package gocronlock
