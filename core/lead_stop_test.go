package core_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// deniedBetween returns a backend that denies every Acquire in a period that is counted from now.
func deniedBetween(backend core.Backend, from, until time.Duration) core.Backend {
	start := time.Now()
	return hookedBackend{backend, func(call string, _ driver.Hold) error {
		if elapsed := time.Since(start); call == "acquire" && elapsed >= from && elapsed < until {
			return core.ErrDenied
		}
		return nil
	}}
}

func TestLead_StaleCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		leader := acquire(t, newLocks(t, backend), "job")
		time.AfterFunc(2*time.Minute, func() { release(t, leader) })

		var log strings.Builder
		standby := newLocks(t, deniedBetween(backend, 10*time.Second, 50*time.Second),
			core.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		led := false
		err := core.Lead(t.Context(), standby, "job", func(context.Context) error { led = true; return nil })

		if err != nil || !led {
			t.Errorf("led %v, error %v", led, err)
		}
		if n := strings.Count(log.String(), "leader election was denied"); n != 1 {
			t.Errorf("logged %d times, want once:\n%s", n, &log)
		}
	})
}

func TestLead_TwoShortDenials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		leader := acquire(t, newLocks(t, backend), "job")
		time.AfterFunc(10*time.Minute, func() { release(t, leader) })

		deniedTwice := deniedBetween(deniedBetween(backend, 10*time.Second, 15*time.Second), 5*time.Minute, 5*time.Minute+5*time.Second)
		standby := newLocks(t, deniedTwice, logTo(func([]byte) {}))
		must(t, core.Lead(t.Context(), standby, "job", func(context.Context) error { return nil }))
	})
}

func TestLead_RevokedCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		defer release(t, acquire(t, newLocks(t, backend), "job"))
		standby := newLocks(t, deniedBetween(backend, 10*time.Second, time.Hour), core.WithLogger(slog.New(slog.DiscardHandler)))

		start := time.Now()
		wantErr(t, core.Lead(t.Context(), standby, "job", func(context.Context) error { return nil }), core.ErrDenied)
		if took := time.Since(start); took < 70*time.Second || took > 90*time.Second {
			t.Errorf("gave up after %v, want about a minute after the first denial", took)
		}
	})
}

func TestLead_CloseDuringBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		failure, runs := errors.New("the job failed"), 0
		var closed time.Time

		// Through a wrapper, as with a Locker that adds a tenant to the key.
		err := core.Lead(t.Context(), core.LockerFunc(locks.Acquire), "job", func(context.Context) error {
			if runs++; runs == 8 { // the backoff is now 30 s or more
				closed = time.Now().Add(time.Second)
				time.AfterFunc(time.Second, func() { _ = locks.Close(context.Background()) })
			}
			return failure
		})

		wantErr(t, err, core.ErrClosed, failure)
		if late := time.Since(closed); late != 0 {
			t.Errorf("returned %v after Close", late)
		}
	})
}

func TestLead_ResumesSoonAfterCredentialsAreFixed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for outage := 30 * time.Second; outage < 50*time.Second; outage += time.Second {
			backend := core.Local()
			leader := acquire(t, newLocks(t, backend), "job")
			time.AfterFunc(10*time.Second, func() { release(t, leader) })
			standby := newLocks(t, deniedBetween(backend, time.Second, outage), logTo(func([]byte) {}))

			fixed := time.Now().Add(outage)
			must(t, core.Lead(t.Context(), standby, "job", func(context.Context) error { return nil }))
			if late := time.Since(fixed); late < 0 || late > 2*time.Second {
				t.Errorf("led %v after the credentials were fixed", late)
			}
		}
	})
}

// Lead logs that it was denied, and its Release logs that the first lease was lost.
func TestLead_FaultyLogger(t *testing.T) {
	for name, handler := range map[string]handlerFunc{
		"blocks": func() { time.Sleep(time.Hour) },
		"panics": func() { panic("a bug in the logger") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer time.Sleep(3 * time.Hour) // until the logger has returned
				backend := core.Local()
				leader := acquire(t, newLocks(t, backend), "job")
				time.AfterFunc(5*time.Second, func() { release(t, leader) })
				logger := slog.New(handler)
				standby := newLocks(t, deniedBetween(backend, time.Second, 10*time.Second), core.WithLogger(logger))

				began, runs := time.Now(), 0
				err := core.Lead(t.Context(), standby, "job", func(ctx context.Context) error {
					if runs++; runs == 1 {
						return backend.(driver.Inspector).ForceRelease(ctx, driver.Key{Name: "job"})
					}
					return nil
				})
				if took := time.Since(began); err != nil || runs != 2 || took > 15*time.Second {
					t.Errorf("Lead made %d runs in %v and returned %v, want 2 runs within 15 s and no error", runs, took, err)
				}
			})
		})
	}
}

// handlerFunc is a log handler that calls a function for each record. Unlike slog's own handlers
// it has no mutex, on which synctest could not wait.
type handlerFunc func()

func (handlerFunc) Enabled(context.Context, slog.Level) bool    { return true }
func (f handlerFunc) Handle(context.Context, slog.Record) error { f(); return nil }
func (f handlerFunc) WithAttrs([]slog.Attr) slog.Handler        { return f }
func (f handlerFunc) WithGroup(string) slog.Handler             { return f }
