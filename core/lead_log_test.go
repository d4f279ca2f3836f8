package core_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

var errRefused = fmt.Errorf("%w: connection refused", core.ErrUnavailable)

// wantLogged sleeps for d, and then expects the log to have the key "job" with cause in n lines.
func wantLogged(t *testing.T, log *logtest.Buffer, d time.Duration, cause string, n int) {
	t.Helper()
	time.Sleep(d)
	got := 0
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "key=job") && strings.Contains(line, cause) {
			got++
		}
	}
	if got != n {
		t.Errorf("%d lines with %q, want %d:\n%s", got, cause, n, log)
	}
}

func TestLead_LogsAnOutage(t *testing.T) {
	for name, healthy := range map[string]time.Duration{"at the start": 0, "on a standby": time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, backend, outage := logtest.Capture(t), core.Local(), time.Now().Add(healthy)
				defer release(t, acquire(t, newLocks(t, backend), "job"))
				standby := newLocks(t, hookedBackend{backend, func(string, driver.Hold) error {
					if elapsed := time.Since(outage); elapsed >= 0 && elapsed < 3*time.Minute {
						return errRefused
					}
					return nil
				}})
				go core.Lead(t.Context(), standby, "job", func(context.Context) error { return nil })

				wantLogged(t, log, healthy+5*time.Second, "connection refused", 1)
				wantLogged(t, log, 50*time.Second, "connection refused", 1)
				wantLogged(t, log, time.Hour, "connection refused", 3)
			})
		})
	}
}

func TestLead_LogsErrorsOfAnotherLocker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := logtest.Capture(t)
		broken := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, errRefused })
		go core.Lead(t.Context(), broken, "job", func(context.Context) error { return nil })

		wantLogged(t, log, time.Second, "connection refused", 1)
		wantLogged(t, log, 150*time.Second, "connection refused", 3)
	})
}

func TestLead_LogsErrorsOfTheFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := logtest.Capture(t)
		go core.Lead(t.Context(), newLocks(t, core.Local()), "job", func(context.Context) error { return errors.New("no database") })

		wantLogged(t, log, time.Millisecond, "no database", 1)
		wantLogged(t, log, 59*time.Second, "no database", 1)
		wantLogged(t, log, 61*time.Second-time.Millisecond, "no database", 2)
	})
}

func TestLead_LogsNeitherACooldownNorAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, locks := logtest.Capture(t), newLocks(t, core.Local())
		must(t, acquire(t, locks, "job").ReleaseAfter(t.Context(), 2*time.Minute))

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		wantErr(t, core.Lead(ctx, locks, "job", func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}), context.DeadlineExceeded)
		wantLogged(t, log, 0, "", 0)
	})
}

const maxHoldWarning = "latchkit: WithMaxHold ended the leader's function, which will run again"

func workUntilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestLead_LogsMaxHoldOnceAMinute(t *testing.T) {
	for name, result := range map[string]error{"error": context.Canceled, "nil": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, locks := logtest.Capture(t), newLocks(t, core.Local(), core.WithMaxHold(10*time.Second))
				var runs atomic.Int32
				go core.Lead(t.Context(), locks, "job", func(ctx context.Context) error {
					runs.Add(1)
					<-ctx.Done()
					return result
				})

				// Runs are 100 ms apart, so the first ends after 10 s and the seventh after 70.6 s.
				wantLogged(t, log, 10*time.Second+time.Millisecond, maxHoldWarning, 1)
				wantLogged(t, log, time.Minute, maxHoldWarning, 1)
				wantLogged(t, log, time.Second, maxHoldWarning, 2)
				wantLogged(t, log, 0, `next="unless that is intended, pass core.WithMaxHold(core.Forever) to Lead"`, 2)
				wantLogged(t, log, 0, "", 2)
				if n := runs.Load(); n != 8 {
					t.Errorf("%d runs began in 71 s, want 8", n)
				}
			})
		})
	}
}

func TestLead_LogsAFailureBetweenRotations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, runs := logtest.Capture(t), 0
		go core.Lead(t.Context(), newLocks(t, core.Local()), "job", func(ctx context.Context) error {
			if runs++; runs == 3 {
				return errors.New("no database")
			}
			return workUntilCanceled(ctx)
		}, core.WithMaxHold(40*time.Second))

		// Each line comes about 40 s after one of the other kind.
		wantLogged(t, log, 41*time.Second, maxHoldWarning, 1)
		wantLogged(t, log, 40*time.Second, "no database", 1)
		wantLogged(t, log, 41*time.Second, maxHoldWarning, 2)
	})
}

func TestLead_ShutdownUnderMaxHoldIsNotLogged(t *testing.T) {
	for name, test := range map[string]struct {
		stopAfter time.Duration
		want      error
	}{
		"context":                 {time.Second, context.Canceled},
		"context after the limit": {11 * time.Second, context.Canceled},
		"Close":                   {time.Second, core.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, locks := logtest.Capture(t), newLocks(t, core.Local(), core.WithMaxHold(10*time.Second))
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				result := make(chan error, 1)
				go func() {
					result <- core.Lead(ctx, locks, "job", func(ctx context.Context) error {
						defer time.Sleep(12 * time.Second) // it returns after the limit, and within the TTL
						return workUntilCanceled(ctx)
					})
				}()

				time.Sleep(test.stopAfter)
				if errors.Is(test.want, core.ErrClosed) {
					must(t, locks.Close(t.Context()))
				} else {
					cancel()
				}
				wantErr(t, <-result, test.want)
				wantLogged(t, log, time.Minute, "", 0)
			})
		})
	}
}

// A lost lease ends the function too, but WithMaxHold(Forever) would not help.
func TestLead_LostLeaseIsNotBlamedOnMaxHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, backend := logtest.Capture(t), core.Local()
		causes := make(chan error, 2)
		go core.Lead(t.Context(), newLocks(t, backend), "job", func(ctx context.Context) error {
			<-ctx.Done()
			causes <- context.Cause(ctx)
			return ctx.Err()
		}, core.WithMaxHold(time.Hour))
		synctest.Wait()

		must(t, newLocks(t, backend).ForceRelease(t.Context(), "job"))
		wantErr(t, <-causes, core.ErrLost)
		wantLogged(t, log, time.Minute, "lease lost", 1)
		wantLogged(t, log, 0, "WithMaxHold", 0)
	})
}

// The warning advises this option.
func TestLead_ForeverOverridesTheDefaultMaxHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, locks := logtest.Capture(t), newLocks(t, core.Local(), core.WithMaxHold(10*time.Second))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()

		must(t, core.Lead(ctx, locks, "job", func(ctx context.Context) error {
			time.Sleep(time.Hour)
			return ctx.Err()
		}, core.WithMaxHold(core.Forever)))
		wantLogged(t, log, 0, "", 0)
	})
}

// An ACL without sorted sets lets a standby try for the key, but not join its wait queue.
func TestLead_LogsARecurringDenialOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, backend := logtest.Capture(t), core.Local()
		leader := acquire(t, newLocks(t, backend), "job")
		var attempts atomic.Int32
		standby := newLocks(t, hookedBackend{backend, func(call string, h driver.Hold) error {
			if call == "acquire" && h.Turn != "" {
				attempts.Add(1)
				return core.ErrDenied
			}
			return nil
		}})
		result := make(chan error, 1)
		go func() { result <- core.Lead(t.Context(), standby, "job", func(context.Context) error { return nil }) }()

		wantLogged(t, log, 55*time.Second, "denied access", 1)
		if n := attempts.Load(); n > 60 {
			t.Errorf("%d denied attempts in 55 s, want a backoff of 1 s or more", n)
		}
		wantLogged(t, log, 100*time.Second, "denied access", 3)

		release(t, leader)
		must(t, <-result)
	})
}
