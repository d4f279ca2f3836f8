package fallback_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

// requestOnce takes and releases a lock, and returns where it came from, or that there was none.
func requestOnce(t *testing.T, locks *core.Locks) string {
	t.Helper()
	lease, err := locks.Acquire(t.Context(), "k")
	switch {
	case errors.Is(err, core.ErrUnavailable):
		return "unavailable"
	case err != nil:
		t.Fatal(err)
	}

	defer release(t, lease)
	if lease.Degraded() {
		return "local"
	}
	return "remote"
}

func TestBreaker_OpensForQuietService(t *testing.T) {
	for _, interval := range []time.Duration{time.Second, 12 * time.Second, 10 * time.Minute} {
		t.Run(fmt.Sprint("a request every ", interval), func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := droppingStore{newStore()}
				s.set("", down)
				locks := newEngine(t, fallback.Wrap(s))

				var got []string
				for range 4 {
					got = append(got, requestOnce(t, locks))
					time.Sleep(interval)
				}
				closeBreaker(t, s.store, locks)
				got = append(got, requestOnce(t, locks))

				if want := []string{"unavailable", "unavailable", "local", "local", "remote"}; !slices.Equal(got, want) {
					t.Errorf("four requests in the outage and one after it got %v, want %v", got, want)
				}
			})
		})
	}
}

func TestBreaker_GrantResetsFailures(t *testing.T) {
	for _, interval := range []time.Duration{0, 12 * time.Second, 10 * time.Minute} {
		t.Run(fmt.Sprint("a request every ", interval), func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := droppingStore{newStore()}
				locks := newEngine(t, fallback.Wrap(s))

				for round := range 10 {
					var got []string
					for _, f := range []fault{down, down, none} {
						s.set("", f)
						got = append(got, requestOnce(t, locks))
						time.Sleep(interval)
					}
					if want := []string{"unavailable", "unavailable", "remote"}; !slices.Equal(got, want) {
						t.Fatalf("round %d got %v, want %v", round, got, want)
					}
				}
			})
		})
	}
}
