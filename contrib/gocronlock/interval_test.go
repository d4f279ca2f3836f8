package gocronlock_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/latchkit/latchkit/contrib/gocronlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// deploy starts machine n with a job that is due at once, and then in every interval.
func (f *fleet) deploy(n int, every time.Duration, opts ...core.Option) machine {
	f.t.Helper()

	m := f.launch(n, f.backend, gocron.DurationJob(every), func(locks *core.Locks) gocron.SchedulerOption {
		return gocron.WithDistributedLocker(gocronlock.NewLocker(locks, every, opts...))
	}, gocron.WithStartAt(gocron.WithStartImmediately()))
	synctest.Wait()
	return m
}

func TestLocker_ShortenedIntervalIsLogged(t *testing.T) {
	const warning = `WARN msg="gocronlock: a run is skipped, because its key is kept for longer than the interval; ` +
		`release the job's key after shortening the interval" key=sync`

	synctest.Test(t, func(t *testing.T) {
		logged, f := logtest.Capture(t), fleet{t: t, backend: core.Local()}
		f.stop(f.deploy(1, 24*time.Hour))
		m := f.deploy(2, 10*time.Second)
		defer f.stop(m)

		time.Sleep(95 * time.Second)
		if n := len(f.runs()); n != 1 {
			t.Errorf("got %d runs before the release, want only the daily one", n)
		}
		before := logged.String()
		if n := strings.Count(before, warning); n != 2 {
			t.Errorf("got %d warnings in 95 s, want 2:\n%s", n, before)
		}

		if err := m.locks.ForceRelease(t.Context(), "sync"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if n := len(f.runs()) - 1; n != 12 {
			t.Errorf("got %d runs in the 2 min after the release, want 12", n)
		}
		if after := strings.TrimPrefix(logged.String(), before); strings.Contains(after, warning) {
			t.Errorf("got warnings after the release, want none:\n%s", after)
		}
	})
}

func TestLocker_UsualShorteningsAreLogged(t *testing.T) {
	for name, every := range map[string]time.Duration{"daily to hourly": time.Hour, "daily to twice a day": 12 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				logged, f := logtest.Capture(t), fleet{t: t, backend: core.Local()}
				f.stop(f.deploy(1, 24*time.Hour))
				f.stop(f.deploy(2, every))

				if n := len(f.runs()); n != 1 {
					t.Errorf("got %d runs, want only the daily one", n)
				}
				if n := strings.Count(logged.String(), "its key is kept for longer than the interval"); n != 1 {
					t.Errorf("got %d warnings for the skipped run, want 1:\n%s", n, logged)
				}
			})
		})
	}
}

// Three machines that are out of phase replace an earlier one, and each also gets a RunNow.
func TestLocker_OrdinarySkipsAreNotLogged(t *testing.T) {
	for _, c := range []struct {
		name                      string
		oldInterval, runTime, ttl time.Duration
	}{
		{"unchanged interval", interval, 0, core.DefaultTTL},
		{"lengthened interval", interval / 5, 0, core.DefaultTTL},
		{"running job with a long TTL", interval, 2 * interval, 10 * interval},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				logged, f := logtest.Capture(t), fleet{t: t, backend: core.Local(), runTime: c.runTime}
				f.stop(f.deploy(0, c.oldInterval))

				for n := range 3 {
					m := f.deploy(n+1, interval, core.WithTTL(c.ttl))
					defer f.stop(m)
					if err := m.Jobs()[0].RunNow(); err != nil {
						t.Fatal(err)
					}
					time.Sleep(100 * time.Second)
				}
				time.Sleep(time.Hour)

				if n := len(f.runs()); n < 5 || n > 15 {
					t.Errorf("got %d runs, want 5 to 15", n)
				}
				if log := logged.String(); log != "" {
					t.Errorf("got a log, want none:\n%s", log)
				}
			})
		})
	}
}
