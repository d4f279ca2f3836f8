package compat

import (
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
)

// TestUpgradeFromFormat1 checks what docs/upgrading.md says about the data of 95b3d6e.
func TestUpgradeFromFormat1(t *testing.T) {
	t.Parallel()

	oldBinary := buildPeer(t, extract(t, firstWith(redisFormat1)), "main.go")
	newBinary := buildPeer(t, repository(t), "main.go")

	for _, backend := range []string{"redis", "redlock"} {
		t.Run("StopThenStart/"+backend, func(t *testing.T) {
			d := startDeployment(t, backend)

			// The old process ends with its subtest, and leaves a cooldown and a lock behind.
			var lastFence int64
			t.Run("old", func(t *testing.T) {
				older := startPeer(t, oldBinary, "old", backend, d.addrs)
				older.want(t, "ok", "release", request{Lease: older.acquire(t, "paid", "exclusive").Lease, Keep: time.Minute})
				older.acquire(t, "abandoned", "exclusive")

				reader := older.acquire(t, "stock", "shared")
				older.release(t, reader)
				lastFence = reader.Fence
			})

			newer := startPeer(t, newBinary, "new", backend, d.addrs)
			if fence := newer.acquire(t, "stock", "exclusive").Fence; fence <= lastFence {
				t.Errorf("token %d follows %d", fence, lastFence)
			}
			newer.want(t, "busy", "acquire", request{Key: "abandoned"})
			newer.want(t, "completed", "acquire", request{Key: "paid"})
			newer.wantState(t, "paid", "completed")
		})
	}

	d := startDeployment(t, "redis")
	older := startPeer(t, oldBinary, "old", d.backend, d.addrs)
	newer := startPeer(t, newBinary, "new", d.backend, d.addrs)

	t.Run("Overlap/exclusive locks exclude each other", func(t *testing.T) {
		for _, pair := range [][2]*peer{{older, newer}, {newer, older}} {
			lease := pair[0].acquire(t, "order", "exclusive")
			pair[1].want(t, "busy", "acquire", request{Key: "order"})
			pair[0].release(t, lease)
		}
	})

	t.Run("Overlap/a new cooldown is busy to the old release", func(t *testing.T) {
		newer.want(t, "ok", "release", request{Lease: newer.acquire(t, "paid", "exclusive").Lease, Keep: time.Minute})
		older.want(t, "busy", "acquire", request{Key: "paid"})
	})

	t.Run("Overlap/old readers and permits are a conflict", func(t *testing.T) {
		for _, mode := range []string{"shared", "limited"} {
			older.acquire(t, mode, mode)
			if got := newer.send("acquire", request{Key: mode, Mode: mode}).Outcome; !strings.Contains(got, core.ErrConflict.Error()) {
				t.Errorf("%s: got %q, want ErrConflict", mode, got)
			}
		}
	})

	// This is why the documented step has no overlap.
	t.Run("Overlap/long keys have different names", func(t *testing.T) {
		key := strings.Repeat("k", 600)
		older.acquire(t, key, "exclusive")
		newer.want(t, "ok", "acquire", request{Key: key})
	})
}
