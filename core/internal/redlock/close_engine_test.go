package redlock_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redlock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// blockedTracer is a Tracer whose HoldEnd returns only when the channel is closed.
type blockedTracer chan struct{}

func (b blockedTracer) HoldEnd(core.HoldEnd) { <-b }

func (blockedTracer) AcquireStart(ctx context.Context, _ core.AcquireStart) context.Context {
	return ctx
}
func (blockedTracer) ReleaseStart(ctx context.Context, _ core.ReleaseStart) context.Context {
	return ctx
}
func (blockedTracer) AcquireEnd(context.Context, core.AcquireEnd) any { return nil }
func (blockedTracer) ReleaseEnd(context.Context, core.ReleaseEnd)     {}
func (blockedTracer) WaitStart(context.Context, string)               {}
func (blockedTracer) WaitEnd(context.Context, string)                 {}
func (blockedTracer) HoldStart(core.HoldStart)                        {}
func (blockedTracer) Renewed(core.Renewal)                            {}

// The engine promises to return at most 3 s after the context has ended. Here a blocked tracer makes
// it use all of its own share before it closes the backend.
func TestClose_HungNodeKeepsTheEnginesLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend, hang, resume := redlock.NewWithHangingNode()
		tracer := make(blockedTracer)
		locks, err := core.New(backend, core.WithTracer(tracer), core.WithLogger(slog.New(slog.DiscardHandler)))
		if err != nil {
			t.Fatal(err)
		}

		hang()
		if _, err := locks.Acquire(t.Context(), "never released"); err != nil {
			t.Fatal(err)
		}

		const deadline = 5 * time.Second
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		defer cancel()
		began := time.Now()
		if err := locks.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Close returned %v, want the context's error", err)
		}
		if late := time.Since(began) - deadline; late <= driver.TripLimit || late >= 3*time.Second {
			t.Errorf("Close returned %v after its deadline, want more than %v and less than 3s", late, driver.TripLimit)
		}

		close(tracer)
		resume()
		time.Sleep(2 * time.Minute) // let the background work finish
	})
}

// A job exits right after Close, and then a near node loses its data. The distant node must have the
// result, or it and the restarted one form a majority that lets the work run again.
func TestClose_JobBesideADistantNodeRunsOnce(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		servers := redistest.StartN(t, 3)
		distant := servers[2].Proxy(t)
		distant.Latency(40 * time.Millisecond)
		addrs := []string{servers[0].Addr(), servers[1].Addr(), distant.Addr()}

		runs := 0
		runJob := func() {
			locks, exit := startProcess(t, addrs)
			defer exit()
			_, err := core.Once(t.Context(), locks, "report", time.Hour, func(context.Context) (int, error) {
				runs++
				return 42, nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}

		runJob()
		servers[0].Restart()
		awaitFreeNodes(t, addrs, "report")
		runJob()
		if runs != 1 {
			t.Errorf("the work ran %d times, want once", runs)
		}
	})
}

// startProcess returns an engine with clients of its own. exit closes the engine and then the
// clients, so that nothing more reaches the nodes.
func startProcess(t testing.TB, addrs []string) (locks *core.Locks, exit func()) {
	t.Helper()
	var clients []redis.UniversalClient
	for _, addr := range addrs {
		clients = append(clients, redis.NewClient(&redis.Options{Addr: addr, DialerRetries: 1}))
	}

	const ttl = 2 * time.Second
	locks, err := core.New(core.RedLock(clients, core.WithMaxTTL(ttl)), core.WithTTL(ttl))
	if err != nil {
		t.Fatal(err)
	}
	return locks, func() {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err := locks.Close(ctx)
		for _, rdb := range clients {
			err = errors.Join(err, rdb.Close())
		}
		if err != nil {
			t.Error(err)
		}
	}
}

// awaitFreeNodes waits until every node replies, is out of quarantine and has no lock on key.
func awaitFreeNodes(t testing.TB, addrs []string, key string) {
	t.Helper()
	locks, exit := startProcess(t, addrs) // New starts the quarantine
	defer exit()

	isBusy := func(n driver.NodeInfo) bool { return n.Err != nil || n.Quarantined > 0 || n.Holds }
	testwait.Until(t, "nodes without a quarantine or a lock", func() bool {
		info, err := locks.Inspect(t.Context(), key)
		return err == nil && !slices.ContainsFunc(info.Nodes, isBusy)
	})
}
