package sim

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var find = flag.Bool("sim.mutants", false, "run the simulation against each mutant; otherwise only check that its edits apply")

const root = "../../.."

// mutant is a broken variant of the library.
type mutant struct {
	name  string // what a user would see
	edits []edit
}

// edit replaces the only occurrence of old.
type edit struct{ file, old, new string }

var mutants = []mutant{
	{
		"a waiter sleeps for seconds beside a free key, because another local waiter has just given up",
		[]edit{
			{"core/wake.go", "ks.watching, ks.stopWatch = false, nil", "ks.stopWatch = nil"},
		},
	},
	{
		"each Extend postpones renewal, until the lease is lost",
		[]edit{
			{"core/renewal.go", "\t\th.applyExtensionLocked(",
				"\t\th.planRenewalLocked(sent)\n\t\th.rescheduleLocked()\n\t\th.applyExtensionLocked("},
		},
	},
	{
		"a long Extend turns off loss detection",
		[]edit{
			{"core/renewal.go", "\t\th.deadline = deadline\n",
				"\t\th.deadline = deadline\n\t\th.renewAt = h.key.locks.instantOf(deadline.Add(-h.TTL * 2 / 3))\n"},
		},
	},
	{
		"readers that arrive together are served one round trip after another",
		[]edit{
			{"core/locks.go", "\tepoch        time.Time", "\tone chan struct{}\n\tepoch time.Time"},
			{"core/locks.go", "\tlocks.changed.L = &locks.mu\n",
				"\tlocks.changed.L, locks.one = &locks.mu, make(chan struct{}, 1)\n"},
			{"core/acquire.go", "\t\tcall.grant, call.err = locks.callAttempt(ctx, call.hold, resumption)\n",
				"\t\tlocks.one <- struct{}{}\n\t\tcall.grant, call.err = locks.callAttempt(ctx, call.hold, resumption)\n\t\t<-locks.one\n"},
		},
	},
	{
		"a hand-off passes on the previous holder's extension",
		[]edit{
			{"core/handoff.go", "h.pinned || ", ""},
		},
	},
	{
		"a waiter that is woken and leaves wakes nobody else",
		[]edit{
			{"core/reply.go", "} else if mayHoldWakeup {", "} else if mayHoldWakeup && err == nil {"},
		},
	},
	{
		"a canceled wait leaves a free key busy for a whole TTL",
		[]edit{
			{"core/rollback.go", "\tif tookNothing := r.awaitAbandoned();",
				"\tif r.abandoned != nil {\n\t\tr.hold.Owner = driver.NewOwner()\n\t}\n\tif tookNothing := r.awaitAbandoned();"},
		},
	},
	{
		"a caller that does not wait is refused because of a wait that was just canceled",
		[]edit{
			{"core/reply.go", "len(ks.untriedCleanups) > 0 || ks.generations.cleanups != w.seen.cleanups", "false"},
		},
	},
	{
		"ForceRelease misses a lease that was granted meanwhile",
		[]edit{
			{"core/inspect.go", "\t\t\tlocks.verifyHoldsAfterForce(fullKey)\n", ""},
			{"core/inspect.go", "\t\terr := errBackendPanic\n",
				"\t\tlocks.verifyHoldsAfterForce(fullKey)\n\t\terr := errBackendPanic\n"},
		},
	},
	{
		"a ForceRelease from another process wakes no waiter in the holder's process",
		[]edit{
			{"core/hold.go", "\tks.wakeFirstLocked()\n", ""},
		},
	},
	{
		"readers are blocked by the ticket of a writer that ignores wake-ups",
		[]edit{
			{"core/acquire.go", "ks.watching && ks.queue.first() == w", "ks.watching"},
		},
	},
	{
		"a caller that does not wait retries without a pause while cleanups are pending",
		[]edit{
			{"core/reply.go", "w.cleanupsTried = ks.cleanupBarrierLocked()", "w.cleanupsTried = nil"},
			{"core/reply.go", "w.attempts < maxAttemptsPastCleanups && ", ""},
		},
	},
	{
		"a nested Once completes the outer one with its own value",
		[]edit{
			{"core/release.go", "!l.reentrant && !h.isGuest()", "true"},
		},
	},
	{
		"a Tracer's panic reaches the engine",
		[]edit{
			{"core/trace_emit.go", "guard.Call(\"Tracer.HoldStart\", func() { w.tracer.HoldStart(t.hold.start) })",
				"w.tracer.HoldStart(t.hold.start)"},
		},
	},
	{
		"a blocked Tracer delays renewal",
		[]edit{
			{"core/renewal.go", "\tdefer locks.unlockAndNotify()\n\th.renewing = false\n",
				"\tdefer locks.unlockAndNotify()\n\tif h.trace != nil {\n\t\tt := h.trace.tracer\n\t\tlocks.unlock()\n\t\tlocks.guard.Call(\"\", func() { t.Renewed(Renewal{}) })\n\t\tlocks.mu.Lock()\n\t}\n\th.renewing = false\n"},
		},
	},
	{
		"a Tracer that blocks in WaitStart stalls the queue",
		[]edit{
			{"core/wake.go", "\t\t\tw.evictLocked()\n", ""},
		},
	},
	{
		"a worker that returns a permit and asks again passes the waiters",
		[]edit{
			{"core/acquire.go", "w.Kind == Limited && ks.queue.hasWaitedWithLimit(w.Limit)", "false"},
		},
	},
	{
		"a key locked during an outage is free for other processes after the recovery",
		[]edit{{"fallback/acquire.go", "\t\t// The server may have granted it anyway.",
			"\t\tif errors.Is(err, driver.ErrUnavailable) {\n\t\t\tb.queueReleaseLocked(n, h, driver.After{})\n\t\t}\n\t\t//"}},
	},
	{
		"two engines over one fallback hold a key together, because Redis has lost it",
		[]edit{{"fallback/acquire.go", "mirror(ctx, b.toLocalLocked(h, sent)); err != nil {", "mirror(ctx, b.toLocalLocked(h, sent)); err != nil && b == nil {"}},
	},
	{
		"RedLock waiters keep waking each other while a majority reports the key as held",
		[]edit{{"core/internal/redlock/watch.go", "len(w.free) >= r.quorum", "len(w.free) > 0"}},
	},
	{
		"two processes hold a key, each on half of an even number of RedLock nodes",
		[]edit{{"core/internal/redlock/redlock.go", "len(nodes)/2 + 1", "(len(nodes) + 1) / 2"}},
	},
}

func TestMutantsAreFound(t *testing.T) {
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			overlay := m.writeOverlay(t)
			if !*find {
				return
			}
			cmd := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-count=1", "-run", "TestSimulation", ".", "-v", "-sim.for", "3m",
				fmt.Sprint("-sim.fallback=", strings.HasPrefix(m.edits[0].file, "fallback/")),
				fmt.Sprint("-sim.redlock=", strings.HasPrefix(m.edits[0].file, "core/internal/redlock/")))
			out, err := cmd.CombinedOutput()
			findings := regexp.MustCompile(`after \d+ runs|BROKEN: .*|(?m)^panic: a callback panics`).FindAllString(string(out), -1)
			if err == nil || len(findings) == 0 {
				t.Fatalf("the simulation did not find the mutant:\n%s", out)
			}
			t.Log(strings.Join(findings, ": "))
		})
	}
}

// writeOverlay writes the edited files and a go build overlay for them. The sources are not changed.
func (m *mutant) writeOverlay(t *testing.T) (overlay string) {
	t.Helper()
	texts := map[string]string{}
	for _, e := range m.edits {
		path, err := filepath.Abs(filepath.Join(root, e.file))
		if err != nil {
			t.Fatal(err)
		}
		if texts[path] == "" {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			texts[path] = string(text)
		}
		if n := strings.Count(texts[path], e.old); n != 1 {
			t.Fatalf("%s: %q occurs %d times, want once", e.file, e.old, n)
		}
		texts[path] = strings.Replace(texts[path], e.old, e.new, 1)
	}
	dir, replace := t.TempDir(), map[string]string{}
	for path, text := range texts {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		write(t, replace[path], []byte(text))
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	overlay = filepath.Join(dir, "overlay.json")
	write(t, overlay, text)
	return overlay
}

func write(t *testing.T, path string, text []byte) {
	t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}
