package gocronlock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/latchkit/latchkit/contrib/gocronlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

func beginRun(t *testing.T, locker gocron.Locker, job string) (end func()) {
	t.Helper()
	lock, err := locker.Lock(t.Context(), job)
	if err != nil {
		t.Fatalf("%s cannot run: %v", job, err)
	}
	end = func() { _ = lock.Unlock(context.Background()) }
	t.Cleanup(end)
	return end
}

func TestElector_LeaseLostDuringALongRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := locktest.New(t)
		ctx, sigterm := context.WithCancel(t.Context())
		defer sigterm()
		elector := gocronlock.NewElector(ctx, locks, "leader")
		endLongRun := beginRun(t, elector, "long job")

		locktest.Lose(t, locks, "leader")
		time.Sleep(time.Second)
		beginRun(t, elector, "short job")()

		// A stop still waits for the run that began under the lost lease.
		standby := gocronlock.NewElector(t.Context(), locks, "leader")
		sigterm()
		time.Sleep(time.Hour)
		if err := standby.IsLeader(t.Context()); !errors.Is(err, gocronlock.ErrNotLeader) {
			t.Errorf("during the long run the standby got %v, want ErrNotLeader", err)
		}
		endLongRun()
		time.Sleep(time.Second)
		beginRun(t, standby, "long job")()
	})
}

func TestElector_MaxHoldKeepsTheKeyForARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := locktest.New(t)
		elector := gocronlock.NewElector(t.Context(), locks, "leader", core.WithMaxHold(time.Second))
		beginRun(t, elector, "long job")
		ctx, stopStandby := context.WithCancel(t.Context())
		defer stopStandby()
		standby := gocronlock.NewElector(ctx, locks, "leader")

		time.Sleep(core.DefaultTTL / 2)
		if err := standby.IsLeader(t.Context()); !errors.Is(err, gocronlock.ErrNotLeader) {
			t.Errorf("within the TTL the standby got %v, want ErrNotLeader", err)
		}
		time.Sleep(core.DefaultTTL)
		beginRun(t, standby, "short job")()

		// The first leader has rejoined the election, although its run has not ended.
		stopStandby()
		synctest.Wait()
		beginRun(t, elector, "short job")()
	})
}

// A failingBackend refuses every Acquire while isDown is set.
type failingBackend struct {
	core.Backend
	isDown atomic.Bool
}

func (b *failingBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if b.isDown.Load() {
		return driver.Grant{}, fmt.Errorf("%w: connection refused", core.ErrUnavailable)
	}
	return b.Backend.Acquire(ctx, h)
}

func TestOutage_IsLoggedEachMinute(t *testing.T) {
	for name, distributed := range map[string]func(context.Context, *core.Locks) gocron.Locker{
		"locker": func(_ context.Context, locks *core.Locks) gocron.Locker {
			return gocronlock.NewLocker(locks, time.Second)
		},
		"standby": func(ctx context.Context, locks *core.Locks) gocron.Locker {
			return gocronlock.NewElector(ctx, locks, "sync")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				logged, f, shared := logtest.Capture(t), fleet{t: t}, core.Local()
				if _, err := shared.Acquire(t.Context(), driver.Hold{Key: driver.Key{Name: "sync"}, Owner: driver.NewOwner(), TTL: time.Hour}); err != nil {
					t.Fatal(err)
				}
				backend := &failingBackend{Backend: shared}
				defer f.stop(f.launch(1, backend, gocron.DurationJob(time.Second), func(locks *core.Locks) gocron.SchedulerOption {
					return gocron.WithDistributedLocker(distributed(t.Context(), locks))
				}))

				time.Sleep(time.Minute)
				if log := logged.String(); log != "" {
					t.Errorf("a key that another machine holds is logged:\n%s", log)
				}
				backend.isDown.Store(true)
				for i, pause := range []time.Duration{5 * time.Second, 85 * time.Second} {
					time.Sleep(pause)
					if n := strings.Count(logged.String(), "connection refused"); n != i+1 {
						t.Errorf("logged %d times, want %d:\n%s", n, i+1, logged)
					}
				}
			})
		})
	}
}

func TestElector_RetriesAfterLockerPanics(t *testing.T) {
	log := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		locks := locktest.New(t)
		var calls atomic.Int32
		elector := gocronlock.NewElector(t.Context(), core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
			if calls.Add(1) == 1 {
				panic("no tenant in the context")
			}
			return locks.Acquire(ctx, key, opts...)
		}), "leader")

		if err := elector.IsLeader(t.Context()); !errors.Is(err, gocronlock.ErrNotLeader) || !strings.Contains(log.String(), "no tenant") {
			t.Errorf("got %v and the log %q, want ErrNotLeader and the panic", err, log)
		}
		time.Sleep(2 * time.Second)
		beginRun(t, elector, "job")()
	})
}
