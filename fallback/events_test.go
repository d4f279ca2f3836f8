package fallback_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

func TestCallbacks_MayUseLocks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		var locks *core.Locks
		var changes []string
		use := func(key string) {
			lease := acquire(t, locks, key, core.WithWait(time.Second))
			release(t, lease)
		}
		locks = engine(t, fallback.Wrap(s,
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
	bubble(t, func(t *testing.T) {
		var log bytes.Buffer
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))))
		open(t, s, locks, down)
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
