//go:build unix

package compat

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// TestSideBySide_Pglock runs a process of a release and one of the working tree on one table.
func TestSideBySide_Pglock(t *testing.T) {
	t.Parallel()
	sqltest.Require(t, "postgres")

	files := []string{"main.go", "replay.go", "transfer.go", "pglock.go"}
	newBinary := buildPeer(t, repository(t), files...)

	forEachRelease(t, sideBySide(pglockReleases), func(t *testing.T, releaseDir string) {
		binaries := map[string]string{"old": buildPeer(t, releaseDir, files...), "new": newBinary}

		// A release may leave the column expires alone if the row expires within a minute anyway.
		for name, c := range map[string]struct {
			driverName, creator string
			ttl                 time.Duration
		}{
			"pgx,short_TTL": {"pgx", "old", 45 * time.Second},
			"pgx,long_TTL":  {"pgx", "old", time.Hour},
			"pq,short_TTL":  {"postgres", "new", 45 * time.Second},
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()

				table := startLockTable(t, c.driverName, c.ttl, binaries)
				table.startPeer(t, c.creator)
				table.startPeer(t, "new") // pads the table, with rows that the audit would report
				table.exec(t, auditSQL)
				table.runScenarios(t)
			})
		}
	})
}

func (l lockTable) runScenarios(t *testing.T) {
	d := deployment{backend: "pglock", modes: []string{"exclusive"}}
	older, newer := l.startPeer(t, "old"), l.startPeer(t, "new")

	for name, test := range map[string]scenario{
		"Exclusion":    testExclusion,
		"KeyNames":     testKeyNames,
		"OwnerToken":   testOwnerToken,
		"ForceRelease": testForceRelease,
		"Cooldown":     testCooldown,
		"Once":         testOnce,
		"HTTPReplay":   testHTTPReplay,
		"HTTPCooldown": testHTTPCooldown,
		"GRPCReplay":   testGRPCReplay,

		"ReleasedRow":      testReleasedRow,
		"Expiry":           testExpiry,
		"JoinEndsFirst":    testJoinEndsFirst,
		"JoinWithCooldown": testJoinWithCooldown,
		"ManyKeys":         testManyKeys,
		"Contention":       l.testContention,
		"Transfer":         l.testTransfer,
		"Sweep":            l.testSweep,
	} {
		run := func(t *testing.T, a, b *peer, key string) {
			defer l.wantNoViolations(t)
			test(t, d, a, b, key)
		}
		t.Run(name+"/old_then_new", func(t *testing.T) { run(t, older, newer, name+"1") })
		t.Run(name+"/new_then_old", func(t *testing.T) { run(t, newer, older, name+"2") })
	}
}

// testReleasedRow checks that a row is free at once after a release, although its TTL has not ended,
// and that nothing of the released lease applies to the next.
func testReleasedRow(t *testing.T, _ deployment, a, b *peer, key string) {
	for _, p := range []*peer{a, a, b, b} {
		p.release(t, p.want(t, "ok", "acquire", request{Key: key}))
	}

	first := a.want(t, "ok", "acquire", request{Key: key})
	token := a.want(t, "ok", "export", request{Lease: first.Lease}).Value
	a.release(t, first)
	b.wantState(t, key, "free")
	if got := b.send("acquire", request{Key: key, Token: token}).Outcome; !strings.Contains(got, driver.ErrGone.Error()) {
		t.Errorf("joining the released lease got %q, want %q", got, driver.ErrGone)
	}

	second := b.want(t, "ok", "acquire", request{Key: key})
	if second.Fence <= first.Fence {
		t.Errorf("fencing token %d after %d", second.Fence, first.Fence)
	}
	a.want(t, "busy", "acquire", request{Key: key})
	b.want(t, "ok", "extend", request{Lease: second.Lease})
	b.release(t, second)

	third := a.want(t, "ok", "acquire", request{Key: key})
	a.want(t, "ok", "release", request{Lease: third.Lease, Keep: 2 * time.Hour})
	b.want(t, "completed", "acquire", request{Key: key})
}

// testExpiry checks that a short lease and a short cooldown end on time, and not with the TTL of the
// lease before them. That TTL is longer than longWait.
func testExpiry(t *testing.T, _ deployment, a, b *peer, key string) {
	a.release(t, a.acquire(t, key, "exclusive"))
	abandoned := a.want(t, "ok", "acquire", request{Key: key, TTL: 2 * time.Second})
	next := b.acquire(t, key, "exclusive")
	if next.Fence <= abandoned.Fence {
		t.Errorf("fencing token %d after %d", next.Fence, abandoned.Fence)
	}
	if a.send("release", request{Lease: abandoned.Lease}).Outcome == "ok" {
		t.Error("the release of the expired lease reports no loss")
	}
	a.want(t, "busy", "acquire", request{Key: key})

	b.want(t, "ok", "release", request{Lease: next.Lease, Keep: 100 * time.Millisecond})
	deadline := time.Now().Add(longWait)
	testwait.Until(t, "the cooldown has ended", func() bool {
		return a.send("inspect", request{Key: key}).Value == "free" || time.Now().After(deadline)
	})
	a.release(t, a.want(t, "ok", "acquire", request{Key: key}))
}

// join returns a lease of a, and one of b that has joined it.
func join(t *testing.T, a, b *peer, key string) (outer, inner response) {
	t.Helper()

	outer = a.acquire(t, key, "exclusive")
	token := a.want(t, "ok", "export", request{Lease: outer.Lease}).Value
	return outer, b.want(t, "ok", "acquire", request{Key: key, Token: token})
}

func testJoinEndsFirst(t *testing.T, _ deployment, a, b *peer, key string) {
	outer, inner := join(t, a, b, key)
	b.want(t, "ok", "extend", request{Lease: inner.Lease})
	b.release(t, inner)

	b.want(t, "busy", "acquire", request{Key: key})
	a.want(t, "ok", "extend", request{Lease: outer.Lease})
	a.release(t, outer)
	b.want(t, "ok", "acquire", request{Key: key})
}

// The last holder's release must leave the cooldown that the other has started.
func testJoinWithCooldown(t *testing.T, _ deployment, a, b *peer, key string) {
	outer, inner := join(t, a, b, key)
	a.want(t, "ok", "release", request{Lease: outer.Lease, Keep: 50 * time.Second})
	a.want(t, "busy", "acquire", request{Key: key})

	b.release(t, inner)
	a.want(t, "completed", "acquire", request{Key: key})
	b.want(t, "completed", "acquire", request{Key: key})
}

// atOnce calls fn with 0 to n-1, all at the same time.
func atOnce(n int, fn func(i int)) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { fn(i) })
	}
	calls.Wait()
}

// check is want for a goroutine other than the test's. It reports whether the outcome is the wanted one.
func (p *peer) check(t *testing.T, outcome, command string, req request) (response, bool) {
	t.Helper()

	resp := p.send(command, req)
	if resp.Outcome != outcome {
		t.Errorf("%s: %s %+v: got %q, want %q", p.name, command, req, resp.Outcome, outcome)
	}
	return resp, resp.Outcome == outcome
}

// testManyKeys makes so many calls at once that they may share statements. Each has to leave its own
// row, and to get the reply for its own key.
func testManyKeys(t *testing.T, _ deployment, a, b *peer, key string) {
	const (
		held = iota
		released
		cooling
		stored
		states

		keys = 12 * states
	)
	keyOf := func(i int) string { return fmt.Sprint(key, "-", i) }
	resultOf := func(i int) string { return strings.Repeat(fmt.Sprint(i, "."), 1+i*10) }

	atOnce(keys, func(i int) {
		if i%states == stored {
			a.check(t, "ok", "once", request{Key: keyOf(i), Value: resultOf(i)})
			return
		}

		lease, ok := a.check(t, "ok", "acquire", request{Key: keyOf(i)})
		if keep, ends := map[int]time.Duration{released: 0, cooling: time.Minute}[i%states]; ok && ends {
			a.check(t, "ok", "release", request{Lease: lease.Lease, Keep: keep})
		}
	})

	atOnce(keys, func(i int) {
		if outcome, ok := map[int]string{held: "busy", released: "ok", cooling: "completed"}[i%states]; ok {
			b.check(t, outcome, "acquire", request{Key: keyOf(i)})
			return
		}

		result, ok := b.check(t, "ok", "once", request{Key: keyOf(i), Value: "a second run", Wait: longWait})
		if text, _, _ := strings.Cut(result.Value, " "); ok && text != resultOf(i) {
			t.Errorf("%s got the result %.40q (%d bytes), want %.40q (%d bytes)", keyOf(i), text, len(text), resultOf(i), len(resultOf(i)))
		}
	})
}

// testContention has callers in both processes compete for a few keys.
func (l lockTable) testContention(t *testing.T, _ deployment, a, b *peer, key string) {
	const keys, callersPerKey, rounds = 6, 4, 10

	var states [keys]struct {
		key            string
		holders, fence atomic.Int64
	}
	for i := range states {
		if states[i].key = fmt.Sprint(key, "-", i); i%2 == 0 {
			states[i].fence.Store(l.putFenceAhead(t, states[i].key))
		}
	}

	atOnce(keys*callersPerKey, func(caller int) {
		state, own, other := &states[caller/callersPerKey], a, b
		if caller%2 == 1 {
			own, other = b, a
		}

		for round := 0; round < rounds && !t.Failed(); round++ {
			lease, ok := own.check(t, "ok", "acquire", request{Key: state.key, Wait: longWait})
			if !ok {
				return
			}
			if n := state.holders.Add(1); n != 1 {
				t.Errorf("%s has %d holders", state.key, n)
			}
			if last := state.fence.Swap(lease.Fence); lease.Fence <= last {
				t.Errorf("%s, %s: fencing token %d after %d", own.name, state.key, lease.Fence, last)
			}

			// The other rounds are short enough for a hand-off within the process.
			if round%2 == 0 {
				other.check(t, "busy", "acquire", request{Key: state.key})
			}
			state.holders.Add(-1)
			own.check(t, "ok", "release", request{Lease: lease.Lease})
		}
	})
}

func (l lockTable) testTransfer(t *testing.T, _ deployment, a, b *peer, key string) {
	testTransfer(t, a, b, key, "exclusive", l.ttl)

	l.putFenceAhead(t, key+"-ahead")
	testTransfer(t, a, b, key+"-ahead", "exclusive", l.ttl)
}

// testSweep checks that the sweep of b's release deletes only what a's no longer needs.
func (l lockTable) testSweep(t *testing.T, _ deployment, a, b *peer, key string) {
	held, cooling, ahead, unused := key+"-held", key+"-cooling", key+"-ahead", key+"-unused"
	a.acquire(t, held, "exclusive")
	a.want(t, "ok", "release", request{Lease: a.acquire(t, cooling, "exclusive").Lease, Keep: time.Minute})
	a.release(t, a.acquire(t, unused, "exclusive"))
	fence := l.putFenceAhead(t, ahead)
	l.exec(t, `UPDATE latchkit_locks SET expires = now() - interval '1 hour' WHERE key IN ($1, $2)`, "shop:"+ahead, "shop:"+unused)

	// A process sweeps after its first grant.
	l.startPeer(t, b.name).acquire(t, key, "exclusive")
	testwait.Until(t, "the unused row is swept", func() bool {
		return l.queryText(t, `SELECT count(*) FROM latchkit_locks WHERE key = $1`, "shop:"+unused) == "0"
	})

	if rows := l.queryText(t, `SELECT count(*) FROM latchkit_locks WHERE key LIKE 'padding %'`); rows != "100" {
		t.Errorf("%s rows of padding are left after the start and the sweep of %s, want 100", rows, b.name)
	}
	b.want(t, "busy", "acquire", request{Key: held})
	b.want(t, "completed", "acquire", request{Key: cooling})
	if next := a.acquire(t, ahead, "exclusive"); next.Fence <= fence {
		t.Errorf("fencing token %d after %d", next.Fence, fence)
	}
}
