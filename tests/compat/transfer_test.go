package compat

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// A token waits in a queue during a rolling upgrade, so either side resumes the other's token.
func TestTransfer_TokenOfAnotherRelease(t *testing.T) {
	t.Parallel()

	files := []string{"main.go", "transfer.go"}
	newBinary := buildPeer(t, repository(t), files...)

	forEachRelease(t, sideBySide(transferReleases), func(t *testing.T, releaseDir string) {
		oldBinary := buildPeer(t, releaseDir, files...)

		for _, backend := range []string{"redis", "cluster"} {
			t.Run(backend, func(t *testing.T) {
				d := startDeployment(t, backend)
				older := startPeer(t, oldBinary, "old", d.backend, d.addrs)
				newer := startPeer(t, newBinary, "new", d.backend, d.addrs)

				for _, mode := range []string{"exclusive", "shared"} {
					t.Run(mode+"/old_then_new", func(t *testing.T) { testTransfer(t, older, newer, mode+"1", mode, time.Hour) })
					t.Run(mode+"/new_then_old", func(t *testing.T) { testTransfer(t, newer, older, mode+"2", mode, time.Hour) })
				}
			})
		}
	})
}

// testTransfer checks that b resumes a's token once, and that the key is locked all the while.
func testTransfer(t *testing.T, a, b *peer, key, mode string, period time.Duration) {
	lease := a.acquire(t, key, mode)
	token := a.want(t, "ok", "transfer", request{Lease: lease.Lease, Keep: period}).Value
	b.want(t, "busy", "acquire", request{Key: key})

	resumed := b.want(t, "ok", "resume", request{Token: token})
	if mode == "exclusive" && resumed.Fence != lease.Fence+1 {
		t.Errorf("fencing token %d after %d", resumed.Fence, lease.Fence)
	}
	for _, p := range []*peer{a, b} {
		if got := p.send("resume", request{Token: token}).Outcome; !strings.Contains(got, "already used") {
			t.Errorf("%s resumed a used token: %q", p.name, got)
		}
	}
	a.want(t, "busy", "acquire", request{Key: key})

	b.release(t, resumed)
	if next := a.acquire(t, key, "exclusive"); next.Fence <= resumed.Fence {
		t.Errorf("fencing token %d after %d", next.Fence, resumed.Fence)
	}
}

// A release without Transfer sees a transferred key as held, and gets it after the worker.
func TestTransfer_BesideOlderRelease(t *testing.T) {
	t.Parallel()

	withoutTransfer := compatibleReleases[:len(compatibleReleases)-len(transferReleases)]
	forEachRelease(t, sideBySide(withoutTransfer), func(t *testing.T, releaseDir string) {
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
