package compat

import (
	"context"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// A release without Transfer sees a transferred key as held, and gets it after the worker.
func TestTransfer_BesideOlderRelease(t *testing.T) {
	t.Parallel()

	forEachRelease(t, compatibleReleases, func(t *testing.T, releaseDir string) {
		server := redistest.Start(t)
		older := startPeer(t, buildPeer(t, releaseDir, "main.go", "replay.go"), "old", "redis", []string{server.Addr()})
		locks, err := core.New(core.Redis(server.Client()), core.WithPrefix("shop:"), core.WithLabel("new"))
		if err != nil {
			t.Fatal(err)
		}
		defer locks.Close(context.Background())

		lease, err := locks.Acquire(t.Context(), "order:42")
		if err != nil {
			t.Fatal(err)
		}
		token, err := lease.Transfer(t.Context(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		older.want(t, "busy", "acquire", request{Key: "order:42"})
		older.wantState(t, "order:42", "exclusive latchkit~transferred new")
		waiter := older.startWaiting("order:42", "exclusive")
		awaitWaiters(t, older, "order:42", 1)

		resumed, err := locks.Resume(t.Context(), token)
		if err != nil {
			t.Fatal(err)
		}
		older.want(t, "busy", "acquire", request{Key: "order:42"})
		older.wantState(t, "order:42", "exclusive new")
		if err := resumed.Release(t.Context()); err != nil {
			t.Fatal(err)
		}

		if next := wantAcquired(t, waiter); next.Fence <= resumed.Fence() {
			t.Errorf("fence %d after %d", next.Fence, resumed.Fence())
		}
	})
}
