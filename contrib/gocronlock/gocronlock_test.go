package gocronlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/latchkit/latchkit/contrib/gocronlock"
	"github.com/latchkit/latchkit/core"
)

const interval = 5 * time.Minute

// A fleet is a set of machines that schedule the same job and share a backend.
type fleet struct {
	t        *testing.T
	backend  core.Backend
	defaults []core.Option // of each engine
	runTime  time.Duration

	mu      sync.Mutex
	started []run
	running int
}

type run struct {
	machine int
	at      time.Time
}

type machine struct {
	gocron.Scheduler
	locks *core.Locks
}

// start starts machine n and waits 100 s, so that the schedules of two machines are out of phase.
func (f *fleet) start(n int, distributed func(locks *core.Locks) gocron.SchedulerOption) machine {
	f.t.Helper()

	m := f.launch(n, f.backend, gocron.DurationJob(interval), distributed)
	time.Sleep(100 * time.Second)
	return m
}

func (f *fleet) work(machine int) {
	f.mu.Lock()
	f.started = append(f.started, run{machine, time.Now()})
	if f.running++; f.running > 1 {
		f.t.Errorf("%d machines run the job at once", f.running)
	}
	f.mu.Unlock()
	time.Sleep(f.runTime)
	f.mu.Lock()
	f.running--
	f.mu.Unlock()
}

func (f *fleet) runs() []run {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.started)
}

// stop shuts a machine down after its last run. gocron's Shutdown waits for a running job in a busy
// loop, during which synctest's clock would not advance.
func (f *fleet) stop(m machine) {
	for _, job := range m.Jobs() {
		if err := m.RemoveJob(job.ID()); err != nil {
			f.t.Error(err)
		}
	}
	time.Sleep(f.runTime + time.Second)
	if err := errors.Join(m.Shutdown(), m.locks.Close(context.Background())); err != nil {
		f.t.Error(err)
	}
}

func byLocker(locks *core.Locks) gocron.SchedulerOption {
	return gocron.WithDistributedLocker(gocronlock.NewLocker(locks, interval))
}

// A short job runs once in its interval, and not once on each machine: https://github.com/go-co-op/gocron/issues/841.
func TestLocker_ShortJobRunsOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fleet{t: t, backend: core.Local(), runTime: 10 * time.Millisecond}
		first, second, third := f.start(1, byLocker), f.start(2, byLocker), f.start(3, byLocker)
		time.Sleep(10*time.Hour - 300*time.Second)
		if n := len(f.runs()); n < 119 || n > 120 {
			t.Errorf("%d runs in 10 h, want one each 5 min", n)
		}
		f.stop(first)
		time.Sleep(time.Hour)
		runs := f.runs()
		for i, r := range runs[1:] {
			if gap := r.at.Sub(runs[i].at); gap < interval*9/10 || gap > 2*interval {
				t.Errorf("run %d on machine %d came %v after that on machine %d", i+1, r.machine, gap, runs[i].machine)
			}
		}
		if last := runs[len(runs)-1]; last.machine == 1 || time.Since(last.at) > 2*interval {
			t.Errorf("nobody took over from machine 1: the last run was %v ago", time.Since(last.at))
		}
		f.stop(second)
		f.stop(third)
	})
}

func TestLocker_LongJobNeverOverlaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fleet{t: t, backend: core.Local(), runTime: 12 * time.Minute}
		first, second := f.start(1, byLocker), f.start(2, byLocker)
		time.Sleep(10 * time.Hour)
		if n := len(f.runs()); n < 40 || n > 50 {
			t.Errorf("%d runs of 12 min in 10 h", n)
		}
		f.stop(first)
		f.stop(second)
	})
}

func TestElector_LeaderRunsAllJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var electors []*gocronlock.Elector
		byElector := func(locks *core.Locks) gocron.SchedulerOption {
			e := gocronlock.NewElector(ctx, locks, "leader")
			electors = append(electors, e)
			return gocron.WithDistributedElector(e)
		}
		f := fleet{t: t, backend: core.Local(), runTime: 10 * time.Millisecond}
		first, second := f.start(1, byElector), f.start(2, byElector)
		time.Sleep(time.Hour)
		if err := electors[1].IsLeader(ctx); !errors.Is(err, gocronlock.ErrNotLeader) || electors[0].IsLeader(ctx) != nil {
			t.Errorf("the first should lead, and the second not: %v, %v", electors[0].IsLeader(ctx), err)
		}
		f.stop(first)
		time.Sleep(time.Hour)
		counts := map[int]int{}
		for _, r := range f.runs() {
			counts[r.machine]++
		}
		if counts[1] < 11 || counts[1] > 13 || counts[2] < 11 || counts[2] > 13 || f.runs()[0].machine != 1 {
			t.Errorf("runs by machine: %v, want those of one hour each", counts)
		}
		if err := electors[0].IsLeader(ctx); !errors.Is(err, core.ErrClosed) {
			t.Errorf("the first is closed, and returns %v", err)
		}
		f.stop(second)
	})
}

// If the leadership moved at each limit, a run could be due on either machine while the other leads.
func TestElector_IgnoresTheDefaultMaxHold(t *testing.T) {
	for name, option := range electorOptions {
		for offset := 7 * time.Second; offset < interval; offset += 30 * time.Second {
			t.Run(fmt.Sprint(name, "/", offset), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := fleet{t: t, backend: core.Local(), defaults: []core.Option{core.WithMaxHold(30 * time.Second)}, runTime: time.Second}
					byElector := func(locks *core.Locks) gocron.SchedulerOption {
						return option(gocronlock.NewElector(t.Context(), locks, "leader"))
					}
					first := f.launch(1, f.backend, gocron.DurationJob(interval), byElector)
					time.Sleep(offset)
					second := f.launch(2, f.backend, gocron.DurationJob(interval), byElector)
					time.Sleep(24*interval + time.Second)

					runs := map[int]int{}
					for _, r := range f.runs() {
						runs[r.machine]++
					}
					if runs[1] != 24 || runs[2] != 0 {
						t.Errorf("in 24 intervals the machines ran the job %d and %d times, want 24 and 0", runs[1], runs[2])
					}
					f.stop(second)
					f.stop(first)
				})
			})
		}
	}
}

func TestNewLocker_IntervalOutOfRange(t *testing.T) {
	locks, err := core.New(core.Local())
	if err != nil {
		t.Fatal(err)
	}
	for _, every := range []time.Duration{0, -time.Hour, core.MaxKeep + 1} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%v is accepted", every)
				}
			}()
			gocronlock.NewLocker(locks, every)
		}()
	}
}
