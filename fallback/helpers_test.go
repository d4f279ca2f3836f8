package fallback_test

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// openBreaker opens the breaker, and then leaves the server with the fault f.
func openBreaker(t *testing.T, s *store, locks *core.Locks, f fault) {
	t.Helper()
	s.set("", down)
	release(t, acquire(t, locks, "opens the breaker"))
	wantState(t, locks, "", "open")
	s.set("", f)
}

// closeBreaker ends the outage, and waits until the engine has learned what the resync found.
func closeBreaker(t *testing.T, s *store, locks *core.Locks) {
	t.Helper()
	s.set("", none)
	wantState(t, locks, "", "closed")
	synctest.Wait()
}

func heapSize() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestMain(m *testing.M) {
	// The tests on real servers mostly wait. A -parallel flag still overrides this.
	_ = flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0))))

	logging.Disable()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	os.Exit(m.Run())
}

// degradations collects the calls of WithOnDegraded.
type degradations struct {
	mu  sync.Mutex
	all []fallback.Degradation
}

func (a *degradations) option() fallback.Option {
	return fallback.WithOnDegraded(func(d fallback.Degradation) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.all = append(a.all, d)
	})
}

func (a *degradations) count(what fallback.Crossing) (n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, d := range a.all {
		if d.What == what {
			n++
		}
	}
	return n
}

// onFakeClock runs fn on a fake clock, and then lets its background work finish.
func onFakeClock(t *testing.T, fn func(t *testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * time.Second) })
		fn(t)
	})
}

// inEachMode runs fn on a fake clock for each lock mode, as subtests of name.
func inEachMode(t *testing.T, name string, fn func(t *testing.T, mode core.Option)) {
	for modeName, mode := range map[string]core.Option{"exclusive": nil, "shared": core.WithShared(), "semaphore": core.WithLimit(2)} {
		t.Run(name+"/"+modeName, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) { fn(t, mode) })
		})
	}
}

func newEngine(t testing.TB, b core.Backend, opts ...core.Option) *core.Locks {
	t.Helper()
	locks, err := core.New(b, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond) // some tests leave leases held
		defer cancel()
		_ = locks.Close(ctx)
	})
	return locks
}

func acquire(t testing.TB, locks *core.Locks, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(context.Background(), key, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// extend calls Extend with each of ttls.
func extend(t *testing.T, lease *core.Lease, ttls ...time.Duration) {
	t.Helper()
	for _, ttl := range ttls {
		if err := lease.Extend(t.Context(), ttl); err != nil {
			t.Fatal(err)
		}
	}
}

func release(t testing.TB, lease *core.Lease) {
	t.Helper()
	if err := lease.Release(context.Background()); err != nil {
		t.Errorf("release %s: %v", lease.Key(), err)
	}
}

// breakerStates returns the states of the breakers by node.
func breakerStates(locks *core.Locks) map[string]string {
	all := map[string]string{}
	for _, b := range locks.Breakers() {
		all[b.Node] = b.State
	}
	return all
}

// wantState waits for up to 10 s of a fake clock until the breaker of node is in that state.
func wantState(t *testing.T, locks *core.Locks, node, state string) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); breakerStates(locks)[node] != state; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the breaker of node %q is %q, want %q", node, breakerStates(locks)[node], state)
		}
	}
}

// awaitState is wantState for real servers, on a machine that may be busy.
func awaitState(t *testing.T, locks *core.Locks, state string) {
	t.Helper()
	testwait.Until(t, "the breaker is "+state, func() bool { return breakerStates(locks)[""] == state })
}

// wantBusy fails unless locks is refused key, which another process holds.
func wantBusy(t *testing.T, locks *core.Locks, key string) {
	t.Helper()
	if _, err := locks.Acquire(t.Context(), key); !errors.Is(err, core.ErrNotAcquired) {
		t.Fatalf("beside the holder of %s: error %v, breakers %v", key, err, breakerStates(locks))
	}
}

// awaitBusy is like wantBusy, but retries after ErrUnavailable. A grant fails the test at once.
func awaitBusy(t *testing.T, locks *core.Locks, key string) {
	t.Helper()
	testwait.Until(t, key+" is reported as busy", func() bool {
		_, err := locks.Acquire(t.Context(), key)
		if !errors.Is(err, core.ErrNotAcquired) && !errors.Is(err, core.ErrUnavailable) {
			t.Fatalf("beside the holder of %s: error %v, breakers %v", key, err, locks.Breakers())
		}
		return errors.Is(err, core.ErrNotAcquired)
	})
}

var (
	// openAtOnce makes a single failure open the breaker.
	openAtOnce = fallback.WithBreaker(gobreaker.Settings{ReadyToTrip: func(gobreaker.Counts) bool { return true }})
	// waitLong lets an Acquire outlast an outage on a busy machine.
	waitLong = core.WithWait(time.Minute)
)
