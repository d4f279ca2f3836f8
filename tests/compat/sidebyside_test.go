package compat

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// A deployment is a backend that two releases share.
type deployment struct {
	backend string
	modes   []string // the lock modes that the backend supports
	addrs   []string
	servers []*redistest.Server
}

func (d deployment) supports(mode string) bool { return slices.Contains(d.modes, mode) }

func startDeployment(t *testing.T, backend string) deployment {
	t.Helper()

	d := deployment{backend: backend, modes: []string{"exclusive", "shared", "limited", "fair"}}
	switch backend {
	case "redis":
		d.servers = redistest.StartN(t, 1)
	case "cluster":
		d.servers = redistest.StartCluster(t, 3, 0).Nodes()
	case "redlock":
		d.servers, d.modes = redistest.StartN(t, 3), []string{"exclusive", "shared"}
	case "timestamp":
		d.servers, d.modes = redistest.StartN(t, 1), []string{"exclusive"}
	}

	for _, server := range d.servers {
		d.addrs = append(d.addrs, server.Addr())
	}
	return d
}

// A scenario runs with a and b in both orders. key is unique to the run.
type scenario func(t *testing.T, d deployment, a, b *peer, key string)

// TestSideBySide runs a process of a release and one of the working tree on the same servers, as a
// rolling upgrade does.
func TestSideBySide(t *testing.T) {
	t.Parallel()

	newBinary := buildPeer(t, repository(t), "main.go", "replay.go")
	forEachRelease(t, sideBySide(compatibleReleases), func(t *testing.T, releaseDir string) {
		runSideBySide(t, buildPeer(t, releaseDir, "main.go", "replay.go"), newBinary)
	})
}

func runSideBySide(t *testing.T, oldBinary, newBinary string) {
	scenarios := map[string]scenario{
		"Exclusion":      testExclusion,
		"SharedHolders":  testSharedHolders,
		"KeyNames":       testKeyNames,
		"Fences":         testFences,
		"WakeUp":         testWakeUp,
		"FairOrder":      testFairOrder,
		"OwnerToken":     testOwnerToken,
		"ForceRelease":   testForceRelease,
		"Cooldown":       testCooldown,
		"ReaderCooldown": testReaderCooldown,
		"Once":           testOnce,
		"HTTPReplay":     testHTTPReplay,
		"HTTPCooldown":   testHTTPCooldown,
		"GRPCReplay":     testGRPCReplay,
	}

	t.Run("redlock enrolled by the new process", func(t *testing.T) {
		t.Parallel()

		// The markers then have the servers' start times, which must not look like a loss of data.
		d := startDeployment(t, "redlock")
		newer := startPeer(t, newBinary, "new", d.backend, d.addrs)
		newer.release(t, newer.acquire(t, "first start", "exclusive"))
		rdb := d.servers[0].Client()
		before := rdb.Get(t.Context(), "latchkit~node:memory").Val()

		testExclusion(t, d, startPeer(t, oldBinary, "old", d.backend, d.addrs), newer, "k")
		if after := rdb.Get(t.Context(), "latchkit~node:memory").Val(); after != before || !strings.Contains(before, "@") {
			t.Errorf("the marker was %q and is %q, want the same one with a start time", before, after)
		}
	})

	// The other process learns of the quarantine only from the marker that the first has written.
	for name, binaries := range map[string][]string{"old": {oldBinary, newBinary}, "new": {newBinary, oldBinary}} {
		t.Run("redlock restart found by the "+name+" process", func(t *testing.T) {
			t.Parallel()

			d := startDeployment(t, "redlock")
			first := startPeer(t, newBinary, "first", d.backend, d.addrs)
			first.release(t, first.acquire(t, "first start", "exclusive"))
			d.servers[0].Restart()
			d.servers[1].Restart()

			for _, binary := range binaries {
				p := startPeer(t, binary, "peer", d.backend, d.addrs)
				testwait.Until(t, "the nodes are quarantined", func() bool {
					outcome := p.send("acquire", request{Key: "k"}).Outcome
					if outcome == "ok" {
						t.Fatal("a lock was granted just after a majority had restarted")
					}
					return strings.HasSuffix(outcome, "s more") // as a QuarantineError does in every release
				})
			}
		})
	}

	for _, backend := range []string{"redis", "cluster", "redlock", "timestamp"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()

			d := startDeployment(t, backend)
			older := startPeer(t, oldBinary, "old", backend, d.addrs)
			older.release(t, older.acquire(t, "first start", "exclusive"))
			newer := startPeer(t, newBinary, "new", backend, d.addrs)
			newer.release(t, newer.acquire(t, "first start", "exclusive"))

			for name, test := range scenarios {
				t.Run(name+"/old_then_new", func(t *testing.T) { test(t, d, older, newer, name+"1") })
				t.Run(name+"/new_then_old", func(t *testing.T) { test(t, d, newer, older, name+"2") })
			}
		})
	}
}

func testExclusion(t *testing.T, d deployment, a, b *peer, key string) {
	for _, held := range d.modes {
		lease := a.acquire(t, key+held, held)
		b.wantState(t, key+held, strings.Replace(held, "fair", "exclusive", 1)+" "+a.name)

		for _, wanted := range d.modes {
			compatible := held == wanted && (held == "shared" || held == "limited")
			if !compatible {
				b.want(t, "busy", "acquire", request{Key: key + held, Mode: wanted})
			}
		}

		a.release(t, lease)
		b.release(t, b.acquire(t, key+held, "exclusive"))
	}
}

func testSharedHolders(t *testing.T, d deployment, a, b *peer, key string) {
	for _, mode := range []string{"shared", "limited"} {
		if !d.supports(mode) {
			continue
		}

		first, second := a.acquire(t, key, mode), b.acquire(t, key, mode)
		if mode == "limited" {
			a.want(t, "busy", "acquire", request{Key: key, Mode: mode})
			b.want(t, "busy", "acquire", request{Key: key, Mode: mode})
		}
		a.want(t, "ok", "extend", request{Lease: first.Lease})

		// The release of one holder must leave the other in place.
		a.release(t, first)
		a.want(t, "busy", "acquire", request{Key: key})
		b.want(t, "ok", "extend", request{Lease: second.Lease})
		b.release(t, second)
	}
}

func testKeyNames(t *testing.T, _ deployment, a, b *peer, key string) {
	const longestPlain = 512 - len("shop:")
	padding := strings.Repeat("x", longestPlain-len(key))

	for _, suffix := range []string{padding, padding + "x", "latchkit~fence", "{tag}", " 订单\x00\n%"} {
		lease := a.acquire(t, key+suffix, "exclusive")
		b.want(t, "busy", "acquire", request{Key: key + suffix})
		a.release(t, lease)
	}
}

func testFences(t *testing.T, d deployment, a, b *peer, key string) {
	// With the counter ahead of the clock, tokens grow only if both releases use the same counter.
	var last int64
	if d.backend != "cluster" {
		last = time.Now().Add(time.Hour).UnixMicro()
		for _, server := range d.servers {
			if err := server.Client().Set(t.Context(), "shop:latchkit~fence", last, time.Hour).Err(); err != nil {
				t.Fatal(err)
			}
		}
	}

	for _, mode := range d.modes {
		for _, p := range []*peer{a, b, a} {
			lease := p.acquire(t, key, mode)
			if lease.Fence <= last {
				t.Errorf("%s, %s: token %d follows %d", p.name, mode, lease.Fence, last)
			}
			last = lease.Fence
			p.release(t, lease)
		}
	}
}

// testWakeUp checks that a release notifies the other release's waiter. Without the notification a
// waiter sleeps for a second or more. A loaded machine can be as slow, so slow rounds are repeated.
func testWakeUp(t *testing.T, d deployment, a, b *peer, key string) {
	if d.backend == "timestamp" {
		t.Skip("its waiters only poll")
	}

	const maxRounds, wantFast, fast = 20, 3, 400 * time.Millisecond
	fastInARow := 0
	for round := 0; fastInARow < wantFast; round++ {
		if round == maxRounds {
			t.Fatalf("%s does not wake %s", a.name, b.name)
		}

		roundKey := key + strings.Repeat("+", round)
		lease := a.acquire(t, roundKey, "exclusive")
		waiter := b.startWaiting(roundKey, "exclusive")
		testwait.Until(t, "the waiter has subscribed", func() bool { return hasSubscriber(t, d, roundKey) })
		awaitWaiters(t, a, roundKey, 1)

		released := time.Now()
		a.release(t, lease)
		lease = wantAcquired(t, waiter)
		fastInARow++
		if time.Since(released) > fast {
			fastInARow = 0
		}
		b.release(t, lease)
	}
}

func hasSubscriber(t *testing.T, d deployment, key string) bool {
	return slices.ContainsFunc(d.servers, func(server *redistest.Server) bool {
		return len(server.Client().PubSubChannels(t.Context(), "shop:latchkit~line:{*}"+key).Val()) > 0
	})
}

func awaitWaiters(t *testing.T, p *peer, key string, n int) {
	t.Helper()

	testwait.Until(t, p.name+" sees the waiters", func() bool { return p.send("inspect", request{Key: key}).Waiters >= n })
}

func wantAcquired(t *testing.T, waiter <-chan response) response {
	t.Helper()

	lease := <-waiter
	if lease.Outcome != "ok" {
		t.Fatalf("the waiter got %q", lease.Outcome)
	}
	return lease
}

func testFairOrder(t *testing.T, d deployment, a, b *peer, key string) {
	if !d.supports("fair") {
		t.Skip("the backend has no fair locks")
	}

	lease := a.acquire(t, key, "fair")
	first := b.startWaiting(key, "fair")
	awaitWaiters(t, a, key, 1)
	second := a.startWaiting(key, "fair")
	awaitWaiters(t, b, key, 2)

	a.release(t, lease)
	select {
	case lease = <-first:
	case <-second:
		t.Fatalf("%s passed %s, which came first", a.name, b.name)
	}
	b.release(t, lease)
	a.release(t, wantAcquired(t, second))
}

func testOwnerToken(t *testing.T, d deployment, a, b *peer, key string) {
	if d.backend == "redlock" || d.backend == "timestamp" {
		t.Skip("the backend cannot export a lease")
	}

	outer := a.acquire(t, key, "exclusive")
	token := a.want(t, "ok", "export", request{Lease: outer.Lease}).Value
	inner := b.want(t, "ok", "acquire", request{Key: key, Token: token})
	if inner.Fence != outer.Fence {
		t.Errorf("the reentrant lease has token %d, want %d", inner.Fence, outer.Fence)
	}

	a.release(t, outer)
	a.want(t, "busy", "acquire", request{Key: key})
	b.release(t, inner)
	a.wantState(t, key, "free")
}

func testForceRelease(t *testing.T, _ deployment, a, b *peer, key string) {
	forced := a.acquire(t, key, "exclusive")
	b.want(t, "ok", "force", request{Key: key})

	lease := b.acquire(t, key, "exclusive")
	if lease.Fence <= forced.Fence {
		t.Errorf("token %d follows %d", lease.Fence, forced.Fence)
	}
	if outcome := a.send("release", request{Lease: forced.Lease}).Outcome; outcome == "ok" {
		t.Error("the forced holder's release reports no loss")
	}
	b.release(t, lease)
}

func testCooldown(t *testing.T, d deployment, a, b *peer, key string) {
	a.want(t, "ok", "release", request{Lease: a.acquire(t, key, "exclusive").Lease, Keep: time.Minute})

	testwait.Until(t, "the key is completed", func() bool { return b.send("inspect", request{Key: key}).Value == "completed" })
	for _, mode := range d.modes {
		b.want(t, "completed", "acquire", request{Key: key, Mode: mode})
	}
}

// testReaderCooldown covers the cooldown that is stored in a sorted set, beside another holder.
func testReaderCooldown(t *testing.T, d deployment, a, b *peer, key string) {
	if !d.supports("shared") {
		t.Skip("the backend has no shared locks")
	}

	first, second := a.acquire(t, key, "shared"), b.acquire(t, key, "shared")
	a.want(t, "ok", "release", request{Lease: first.Lease, Keep: time.Minute})
	b.release(t, second)

	testwait.Until(t, "the key is completed", func() bool { return b.send("inspect", request{Key: key}).Value == "completed" })
	b.want(t, "completed", "acquire", request{Key: key})
}
