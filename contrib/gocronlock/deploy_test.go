package gocronlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/latchkit/latchkit/contrib/gocronlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// These tests cover what happens around a deployment: first starts, restarts, stale credentials
// and late runs.

// electorOptions are the two ways to give an Elector to gocron.
var electorOptions = map[string]func(*gocronlock.Elector) gocron.SchedulerOption{
	"as elector": func(e *gocronlock.Elector) gocron.SchedulerOption { return gocron.WithDistributedElector(e) },
	"as locker":  func(e *gocronlock.Elector) gocron.SchedulerOption { return gocron.WithDistributedLocker(e) },
}

// A remoteBackend takes 5 ms for an Acquire, and denies it while denied reports true.
type remoteBackend struct {
	core.Backend
	denied func() bool
}

func (b remoteBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(5 * time.Millisecond)
	if b.denied != nil && b.denied() {
		return driver.Grant{}, core.ErrDenied
	}
	return b.Backend.Acquire(ctx, h)
}

// launch starts machine n with a job on the given schedule.
func (f *fleet) launch(n int, backend core.Backend, schedule gocron.JobDefinition,
	distributed func(*core.Locks) gocron.SchedulerOption, opts ...gocron.JobOption,
) machine {
	f.t.Helper()

	locks, err := core.New(backend, f.defaults...)
	if err != nil {
		f.t.Fatal(err)
	}
	s, err := gocron.NewScheduler(distributed(locks), gocron.WithLocation(time.UTC))
	if err != nil {
		f.t.Fatal(err)
	}
	if _, err = s.NewJob(schedule, gocron.NewTask(func() { f.work(n) }), append(opts, gocron.WithName("sync"))...); err != nil {
		f.t.Fatal(err)
	}

	s.Start()
	return machine{s, locks}
}

func TestElector_FirstStart(t *testing.T) {
	for name, option := range electorOptions {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := fleet{t: t, runTime: time.Second}
				backend := remoteBackend{Backend: core.Local()}
				for n := range 3 {
					defer f.stop(f.launch(n, backend, gocron.DurationJob(time.Hour), func(locks *core.Locks) gocron.SchedulerOption {
						return option(gocronlock.NewElector(t.Context(), locks, "leader"))
					}, gocron.WithStartAt(gocron.WithStartImmediately())))
				}

				time.Sleep(time.Minute)
				if runs := f.runs(); len(runs) != 1 {
					t.Errorf("got %d runs, want 1", len(runs))
				}
			})
		})
	}
}

// The leader gets SIGTERM one second into a run, and closes its engine after that run. Only as a
// locker does it wait for a run of more than a minute.
func TestElector_RollingRestart(t *testing.T) {
	runTimes := map[string]time.Duration{"as elector": 45 * time.Second, "as locker": 605 * time.Second}

	for name, option := range electorOptions {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := fleet{t: t, runTime: runTimes[name]}
				backend := core.Local()
				launch := func(ctx context.Context, n int) machine {
					return f.launch(n, backend, gocron.DurationJob(10*time.Second), func(locks *core.Locks) gocron.SchedulerOption {
						return option(gocronlock.NewElector(ctx, locks, "leader"))
					}, gocron.WithSingletonMode(gocron.LimitModeReschedule))
				}

				ctx, sigterm := context.WithCancel(t.Context())
				leader := launch(ctx, 1)
				defer f.stop(leader)
				time.Sleep(time.Second)
				defer f.stop(launch(t.Context(), 2))
				time.Sleep(10 * time.Second)
				sigterm()
				time.Sleep(f.runTime)

				// As a locker it has seen the end of the run, and has stepped down by itself.
				if name == "as elector" {
					if err := leader.locks.Close(t.Context()); err != nil {
						t.Error(err)
					}
				}
				time.Sleep(10 * time.Second)

				// fleet.work fails the test if the runs overlap.
				if runs := f.runs(); len(runs) != 2 || runs[0].machine != 1 || runs[1].machine != 2 {
					t.Errorf("got runs %v, want one on each machine", runs)
				}
			})
		})
	}
}

// A program may stop its Elector and live on with an open engine.
func TestElector_DrainEndsAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		newElector := func(ctx context.Context) *gocronlock.Elector {
			locks, err := core.New(backend)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { locks.Close(context.Background()) })
			return gocronlock.NewElector(ctx, locks, "leader")
		}

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		if err := newElector(ctx).IsLeader(ctx); err != nil {
			t.Fatal(err)
		}
		standby := newElector(t.Context())
		stop()

		time.Sleep(59 * time.Second)
		if err := standby.IsLeader(t.Context()); !errors.Is(err, gocronlock.ErrNotLeader) {
			t.Errorf("59 s after the stop the standby got %v, want ErrNotLeader", err)
		}
		time.Sleep(2 * time.Second)
		if err := standby.IsLeader(t.Context()); err != nil {
			t.Errorf("61 s after the stop the standby got %v, want nil", err)
		}
	})
}

func TestElector_CloseEndsTheDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, err := core.New(core.Local())
		if err != nil {
			t.Fatal(err)
		}
		ctx, sigterm := context.WithCancel(t.Context())
		if err := gocronlock.NewElector(ctx, locks, "leader").IsLeader(ctx); err != nil {
			t.Fatal(err)
		}
		sigterm()
		synctest.Wait()

		start := time.Now()
		if err := locks.Close(t.Context()); err != nil || time.Since(start) != 0 {
			t.Errorf("Close took %v and returned %v", time.Since(start), err)
		}
	})
}

func TestElector_StaleCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := logtest.Capture(t)

		f := fleet{t: t, runTime: time.Second}
		var elector *gocronlock.Elector
		byElector := func(locks *core.Locks) gocron.SchedulerOption {
			elector = gocronlock.NewElector(t.Context(), locks, "leader")
			return gocron.WithDistributedElector(elector)
		}
		backend, start := core.Local(), time.Now()
		stale := func() bool { return time.Since(start) > time.Minute && time.Since(start) < 3*time.Minute }

		leader := f.launch(1, backend, gocron.DurationJob(interval), byElector)
		time.Sleep(time.Second)
		defer f.stop(f.launch(2, remoteBackend{backend, stale}, gocron.DurationJob(interval), byElector))

		time.Sleep(2 * time.Minute)
		if err := elector.IsLeader(t.Context()); !errors.Is(err, core.ErrDenied) || !errors.Is(err, gocronlock.ErrNotLeader) {
			t.Errorf("with stale credentials: %v", err)
		}
		time.Sleep(2 * time.Minute)
		if err := elector.IsLeader(t.Context()); errors.Is(err, core.ErrDenied) {
			t.Errorf("with valid credentials again: %v", err)
		}

		f.stop(leader)
		time.Sleep(interval)
		if runs := f.runs(); len(runs) != 1 || runs[0].machine != 2 {
			t.Errorf("got runs %v, want one on the standby", runs)
		}
		if n := strings.Count(logged.String(), "leader election failed"); n != 2 {
			t.Errorf("logged %d times in two minutes, want twice:\n%s", n, logged)
		}
	})
}

// A faultyHandler is a log handler that calls fault for each record.
type faultyHandler struct {
	slog.Handler
	fault func()
}

func (h faultyHandler) Handle(context.Context, slog.Record) error {
	h.fault()
	return nil
}

func TestElector_FaultyLogger(t *testing.T) {
	for name, fault := range map[string]func(){
		"blocks": func() { time.Sleep(time.Hour) },
		"panics": func() { panic("a bug in the logger") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer time.Sleep(time.Hour) // until the logger has returned
				logtest.Capture(t)          // restores the default logger
				slog.SetDefault(slog.New(faultyHandler{slog.Default().Handler(), fault}))

				start := time.Now()
				locks, err := core.New(remoteBackend{core.Local(), func() bool { return time.Since(start) < 3*time.Second }})
				if err != nil {
					t.Fatal(err)
				}
				defer locks.Close(t.Context())
				elector := gocronlock.NewElector(t.Context(), locks, "leader")

				time.Sleep(5 * time.Second)
				if err := elector.IsLeader(t.Context()); err != nil {
					t.Errorf("with valid credentials again: %v", err)
				}
			})
		})
	}
}

// A lateLocker delays some runs, as a busy scheduler or a paused machine does.
type lateLocker struct {
	gocron.Locker
	isLate func(run int) bool
	runs   int
}

func (l *lateLocker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	if l.runs++; l.isLate(l.runs) {
		time.Sleep(interval / 4)
	}
	return l.Locker.Lock(ctx, job)
}

func TestLocker_LateRun(t *testing.T) {
	for name, isLate := range map[string]func(run int) bool{
		"the first":      func(run int) bool { return run == 1 },
		"a later one":    func(run int) bool { return run == 4 },
		"three in a row": func(run int) bool { return run >= 3 && run <= 5 },
	} {
		for _, machines := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s on %d machines", name, machines), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := fleet{t: t, runTime: time.Second}
					backend := core.Local()
					time.Sleep(2 * time.Minute) // synctest starts at midnight
					for n := range machines {
						defer f.stop(f.launch(n, backend, gocron.CronJob("*/5 * * * *", false), func(locks *core.Locks) gocron.SchedulerOption {
							return gocron.WithDistributedLocker(&lateLocker{Locker: gocronlock.NewLocker(locks, interval), isLate: isLate})
						}))
					}

					time.Sleep(time.Hour)
					if n := len(f.runs()); n != 12 {
						t.Errorf("got %d runs in an hour, want 12", n)
					}
				})
			})
		}
	}
}
