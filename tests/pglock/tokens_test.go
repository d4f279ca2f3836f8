//go:build unix

package pglock_test

import (
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// While a key's fencing token is ahead of the clock, as after the clock was set back, only its row
// keeps the next token from being smaller.
func TestFence_AheadOfTheClock(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		const aheadOfClock = 9_000_000_000_000_000
		backend := db.backend()

		for name, end := range map[string]func(h driver.Hold){
			"a release": func(h driver.Hold) { must(t, release(backend, h, driver.After{})) },
			"a renewal and a release": func(h driver.Hold) {
				_, err := extend(backend, h)
				must(t, err)
				must(t, release(backend, h, driver.After{}))
			},
			"a forced release": func(h driver.Hold) { must(t, backend.(driver.Inspector).ForceRelease(t.Context(), h.Key)) },
		} {
			first, joined := newHold(name), newHold(name)
			grant, err := claim(backend, first)
			must(t, err)
			joined.Join, joined.Fence = first.Owner, grant.Fence
			_, err = claim(backend, joined)
			must(t, err)

			first.Fence = aheadOfClock
			must(t, release(backend, first, driver.After{}))
			end(joined) // it reports its own, older token

			next, err := claim(backend, newHold(name))
			if err != nil || next.Fence <= aheadOfClock {
				t.Errorf("after %s: got the fencing token %d and error %v, want a token above %d", name, next.Fence, err, first.Fence)
			}
		}
	})
}

// A service that has joined a request's lock outlives its transfer. Whatever joins that service must
// not get the worker's fencing token, with which it could overwrite the worker's data.
func TestFence_JoinAfterResume(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		secret := []byte("a secret that both ends know")
		join := func(lease *core.Lease) *core.Lease {
			exported, err := lease.Export(secret, time.Minute)
			must(t, err)
			joined, err := db.engine().Acquire(core.ContextWithOwner(t.Context(), secret, exported), "k")
			must(t, err)
			return joined
		}

		locks := db.engine()
		request := acquire(t, locks, "k")
		service := join(request)
		token, err := request.Transfer(t.Context(), time.Minute)
		must(t, err)
		worker, err := locks.Resume(t.Context(), token)
		must(t, err)
		must(t, worker.Extend(t.Context(), 2*time.Hour))

		if got := join(service).Fence(); got != request.Fence() {
			t.Errorf("got the fencing token %d, want the request's %d; the worker has %d", got, request.Fence(), worker.Fence())
		}
	})
}
