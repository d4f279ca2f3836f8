package gocronlock_test

import (
	"context"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/latchkit/latchkit/contrib/gocronlock"
	"github.com/latchkit/latchkit/core"
)

// Two machines schedule the same job at about the same time, and one of them runs it.
func ExampleNewLocker() {
	backend := core.Local() // core.Redis(rdb) in a service
	events := make(chan string)
	for range 2 {
		locks, err := core.New(backend, core.WithPrefix("shop:lock:"))
		if err != nil {
			panic(err)
		}
		defer locks.Close(context.Background())
		scheduler, err := gocron.NewScheduler()
		if err != nil {
			panic(err)
		}
		defer scheduler.Shutdown()
		_, err = scheduler.NewJob(
			gocron.DurationJob(5*time.Minute),
			gocron.NewTask(func() { events <- "it runs" }),
			gocron.WithName("sync"),
			gocron.WithStartAt(gocron.WithStartImmediately()),
			gocron.WithDistributedJobLocker(gocronlock.NewLocker(locks, 5*time.Minute)),
			gocron.WithEventListeners(gocron.AfterLockError(func(_ uuid.UUID, job string, _ error) { events <- job + " is done elsewhere" })),
		)
		if err != nil {
			panic(err)
		}
		scheduler.Start()
	}
	fmt.Println(<-events)
	fmt.Println(<-events)
	// Unordered output:
	// it runs
	// sync is done elsewhere
}

// The leader runs only the jobs that it has, so register the same jobs on every machine, and give
// each service its own key.
func ExampleNewElector() {
	locks, err := core.New(core.Local())
	if err != nil {
		panic(err)
	}
	defer locks.Close(context.Background())
	elector := gocronlock.NewElector(context.Background(), locks, "scheduler")
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
	if err != nil {
		panic(err)
	}
	defer scheduler.Shutdown()
	ran := make(chan bool)
	if _, err := scheduler.NewJob(gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), gocron.NewTask(func() { close(ran) })); err != nil {
		panic(err)
	}
	scheduler.Start()
	<-ran
	fmt.Println("this machine leads, and runs the job")
	// Output: this machine leads, and runs the job
}

// As gocron's locker, an Elector keeps the leadership until the last running job has returned.
func ExampleElector_Lock() {
	locks, err := core.New(core.Local())
	if err != nil {
		panic(err)
	}
	defer locks.Close(context.Background())

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(gocronlock.NewElector(ctx, locks, "scheduler")))
	if err != nil {
		panic(err)
	}
	defer scheduler.Shutdown()

	ran := make(chan struct{})
	if _, err := scheduler.NewJob(gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), gocron.NewTask(func() { close(ran) })); err != nil {
		panic(err)
	}
	scheduler.Start()
	<-ran
	fmt.Println("the leader ran the job")
	// Output: the leader ran the job
}
