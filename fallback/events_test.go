package fallback_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestCallbacks_MayUseLocks(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		var locks *core.Locks
		var changes []string
		use := func(key string) {
			lease := acquire(t, locks, key, core.WithWait(time.Second))
			release(t, lease)
		}
		locks = newEngine(t, fallback.Wrap(s,
			fallback.WithBreaker(gobreaker.Settings{Name: "locks", Timeout: time.Second,
				ReadyToTrip: func(gobreaker.Counts) bool { return true },
				OnStateChange: func(name string, from, to gobreaker.State) {
					changes = append(changes, fmt.Sprint(name, " ", from, " ", to))
					use("changed")
				}}),
			fallback.WithOnDegraded(func(d fallback.Degradation) {
				if d.Key == "k" {
					use("degraded")
				}
			})))
		s.set("", down)
		lease := acquire(t, locks, "k")
		wantState(t, locks, "", "open")
		s.set("", none)
		wantState(t, locks, "", "closed")
		synctest.Wait()
		release(t, lease)
		if want := []string{"locks closed open", "locks open half-open", "locks half-open closed"}; !slices.Equal(changes, want) {
			t.Errorf("reported %q, want %q", changes, want)
		}
	})
}

func TestLog_OneLinePerMinuteOfOutage(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var log bytes.Buffer
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))))
		openBreaker(t, s, locks, down)
		for range 30 {
			time.Sleep(10 * time.Second)
			release(t, acquire(t, locks, "k"))
		}
		synctest.Wait()
		if n := strings.Count(log.String(), "still unavailable"); n < 4 || n > 5 {
			t.Errorf("%d lines in 5 minutes:\n%s", n, log.String())
		}
		if !strings.Contains(log.String(), "local_grants=6") {
			t.Errorf("it does not report six locks a minute:\n%s", log.String())
		}
	})
}

// panicHandler is a slog.Handler that records each message and then panics.
type panicHandler struct {
	slog.Handler
	callbacks *sync.Map // the names of the callbacks whose panic was logged
}

func (h panicHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h panicHandler) WithAttrs([]slog.Attr) slog.Handler       { return h }

func (h panicHandler) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "callback" {
			h.callbacks.Store(a.Value.String(), true)
		}
		return true
	})
	panic("logger")
}

func TestCallbacks_Panic(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var logged sync.Map
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s,
			fallback.WithLogger(slog.New(panicHandler{callbacks: &logged})),
			fallback.WithOnDegraded(func(fallback.Degradation) { panic("callback") }),
			fallback.WithBreaker(gobreaker.Settings{
				Timeout:       time.Second,
				ReadyToTrip:   func(gobreaker.Counts) bool { panic("callback") },
				IsSuccessful:  func(error) bool { panic("callback") },
				IsExcluded:    func(error) bool { panic("callback") },
				OnStateChange: func(string, gobreaker.State, gobreaker.State) { panic("callback") },
			})))

		openBreaker(t, s, locks, none)
		wantState(t, locks, "", "closed")
		release(t, acquire(t, locks, "k"))

		synctest.Wait()
		if _, ok := logged.Load("IsExcluded"); !ok {
			t.Error("the first panic was not logged")
		}
	})
}

func TestCallbacks_BlockedOneDelaysOneCall(t *testing.T) {
	for _, blocked := range []string{"ReadyToTrip", "IsSuccessful", "IsExcluded"} {
		t.Run(blocked, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				entered, unblock := make(chan struct{}), make(chan struct{})
				defer close(unblock)
				var wasCalled atomic.Bool
				blockOnce := func(name string) bool {
					if name == blocked && !wasCalled.Swap(true) {
						close(entered)
						<-unblock
					}
					return false
				}

				s := newStore()
				s.set("", down)
				locks := newEngine(t, fallback.Wrap(s, fallback.WithBreaker(gobreaker.Settings{
					ReadyToTrip:  func(gobreaker.Counts) bool { return !blockOnce("ReadyToTrip") },
					IsSuccessful: func(error) bool { return blockOnce("IsSuccessful") },
					IsExcluded:   func(error) bool { return blockOnce("IsExcluded") },
				})))
				go func() { _, _ = locks.Acquire(t.Context(), "blocked") }()

				<-entered
				release(t, acquire(t, locks, "other"))
			})
		})
	}
}

func TestCallbacks_BlockedOnDegradedDelaysNoLogLine(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var log bytes.Buffer
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s,
			fallback.WithLogger(slog.New(slog.NewTextHandler(&log, nil))),
			fallback.WithOnDegraded(func(fallback.Degradation) { <-t.Context().Done() })))

		openBreaker(t, s, locks, none)
		wantState(t, locks, "", "closed")
		synctest.Wait()
		if !strings.Contains(log.String(), "has recovered") {
			t.Errorf("the recovery was not logged:\n%s", log.String())
		}
	})
}

// reporter is a backend that keeps its receivers for ever.
type reporter struct {
	core.Backend
	receivers []func(any)
}

func (r *reporter) Report(notify func(any)) { r.receivers = append(r.receivers, notify) }

func TestClose_FreesEngineOverSharedFallback(t *testing.T) {
	t.Parallel()
	shared := fallback.Wrap(&reporter{Backend: core.Local()})
	locks, err := core.New(shared)
	if err != nil {
		t.Fatal(err)
	}
	release(t, acquire(t, locks, "k"))
	if err := locks.Close(t.Context()); err != nil {
		t.Fatal(err)
	}

	closed := weak.Make(locks)
	testwait.Until(t, "the closed engine is freed", func() bool {
		runtime.GC()
		return closed.Value() == nil
	})
	runtime.KeepAlive(shared)
}
