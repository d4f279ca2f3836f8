package core_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Plain commands take a lock, but only a script releases it. Do and Once return nil all the same.
func TestLog_ServerRefusesScripts(t *testing.T) {
	server := redistest.Start(t, redistest.WithArgs("--rename-command", "EVALSHA", "", "--rename-command", "EVAL", ""))
	for name, backend := range map[string]core.Backend{
		"redis":    core.Redis(server.Client()),
		"fallback": fallback.Wrap(core.Redis(server.Client())),
	} {
		var log logtest.Buffer
		locks := newLocks(t, backend, core.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		must(t, core.Do(t.Context(), locks, name, func(context.Context) error { return nil }))

		eventually(t, 10*time.Second, name+": the cause is logged", func() bool {
			return strings.Contains(log.String(), `release failed" key=`+name) && strings.Contains(log.String(), "unknown command")
		})
	}
}

func TestLog_FailedRelease(t *testing.T) {
	ctx := context.Background()
	for name, end := range map[string]func(*testing.T, *core.Locks, *core.Lease){
		"Release": func(t *testing.T, _ *core.Locks, lease *core.Lease) {
			wantErr(t, lease.Release(ctx), core.ErrUnavailable)
		},
		"Complete": func(t *testing.T, _ *core.Locks, lease *core.Lease) {
			wantErr(t, lease.Complete(ctx, []byte("paid"), time.Hour), core.ErrUnavailable)
		},
		"Complete after a loss": func(t *testing.T, _ *core.Locks, lease *core.Lease) {
			time.Sleep(time.Minute)
			wantErr(t, lease.Complete(ctx, []byte("paid"), time.Hour), core.ErrLost)
		},
		"Transfer": func(t *testing.T, _ *core.Locks, lease *core.Lease) { transfer(t, lease) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := logtest.Capture(t)
				locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
					if call == "release" {
						return errRefused
					}
					return nil
				}})
				end(t, locks, acquire(t, locks, "job", core.WithoutRenewal()))

				wantLogged(t, log, time.Minute, "connection refused", 1) // the retries add no lines
			})
		})
	}
}

func TestLog_FailedReleasesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := logtest.Capture(t)
		var down atomic.Bool
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "release" && down.Load() {
				return errRefused
			}
			return nil
		}})
		release(t, acquire(t, locks, "job"))
		wantLogged(t, log, time.Second, "", 0)

		down.Store(true)
		for range 250 {
			must(t, core.Do(t.Context(), locks, "job", func(context.Context) error { return nil }, core.WithShared()))
			time.Sleep(10 * time.Millisecond)
		}
		wantLogged(t, log, 0, "connection refused", 3)
	})
}
