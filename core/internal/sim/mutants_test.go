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

var find = flag.Bool("sim.mutants", false, "have the simulation find each mutant; otherwise only see whether it can be made")

const root = "../../.."

// mutant is a broken variant of the library.
type mutant struct {
	name  string // what a user would see
	edits []edit
}

// edit replaces the one place where old stands.
type edit struct{ file, old, new string }

var mutants = []mutant{
	{
		"a waiter sleeps for seconds beside a free key, because another of its process has just given up",
		[]edit{{"core/keystate.go", "\tl.listens, l.stop = false, nil\n", "\tl.stop = nil\n"}},
	},
	{
		"each Extend postpones renewal, until the lease is lost",
		[]edit{
			{"core/renewal.go", "at = h.deadline.Add(-h.TTL * 2 / 3)", "at = time.Now().Add(h.TTL / 3)"},
			{"core/renewal.go", "\t\t\th.plan()\n\t\t}\n\tcase", "\t\t}\n\t\th.plan()\n\tcase"},
		},
	},
	{
		"of many readers that come at once each waits for the answer to the one before",
		[]edit{
			{"core/locks.go", "\tmu       sync.Mutex\n", "\tmu       sync.Mutex\n\tone chan struct{}\n"},
			{"core/locks.go", "breakers: map[string]Breaker{}}", "breakers: map[string]Breaker{}, one: make(chan struct{}, 1)}"},
			{"core/acquire.go", "\tq.grant, q.err = locks.backend.Acquire(trip, q.hold)\n",
				"\tlocks.one <- struct{}{}\n\tq.grant, q.err = locks.backend.Acquire(trip, q.hold)\n\t<-locks.one\n"},
		},
	},
	{
		"who is handed the key inherits the hour by which the one before had extended it",
		[]edit{{"core/hold.go", "h.bound || ", ""}},
	},
	{
		"a waiter that is called, and leaves, calls nobody else",
		[]edit{{"core/keystate.go", "\t} else if first || c.Kind == Limited && c.wait > 0 {", "\t} else if first && err == nil {"}},
	},
	{
		"after a wait was cancelled a key that nobody has is busy for a whole TTL",
		[]edit{{"core/cleanup.go", "\t_, err := locks.backend.Release(", "\tvar err error\n\tif c.question == nil {\n\t\t_, err = locks.backend.Release("},
			{"core/cleanup.go", "c.hold, after)\n", "c.hold, after)\n\t}\n"}},
	},
	{
		"who may not wait is refused because of a wait that was cancelled just before",
		[]edit{{"core/acquire.go", "len(l.leftovers) > 0 || l.cleared != c.seen.cleared", "c.locks == nil"}},
	},
	{
		"ForceRelease does not tell who was given the key meanwhile",
		[]edit{{"core/locks.go", "\t\t\tlocks.checkAfterForce(name)\n\t\t}\n",
			"\t\t}\n"}, {"core/locks.go", "\t\terr := inspector.ForceRelease(ctx, name)\n",
			"\t\tlocks.checkAfterForce(name)\n\t\terr := inspector.ForceRelease(ctx, name)\n"}},
	},
	{
		"what was locked while the store hung is free for others when it is back",
		[]edit{{"fallback/acquire.go", "\t\t// The server may have granted it anyway.",
			"\t\tif errors.Is(err, driver.ErrUnavailable) {\n\t\t\tb.queueReleaseLocked(n, h, driver.After{})\n\t\t}\n\t\t//"}},
	},
	{
		"two engines over one fallback hold a key together, because the store has forgotten it",
		[]edit{{"fallback/acquire.go", "mirror(ctx, b.toLocalLocked(h, sent)); err != nil {", "mirror(ctx, b.toLocalLocked(h, sent)); err != nil && b == nil {"}},
	},
	{
		"after ForceRelease from elsewhere nobody who waits in the holder's process is called",
		[]edit{{"core/hold.go", "\th.remove()\n\th.line.call(1)\n", "\th.remove()\n"}},
	},
	{
		"readers are kept out of a free key by a writer whose turn it is, and who does not know it",
		[]edit{{"core/keystate.go", "l.listens && l.first() == c", "l.listens"}},
	},
	{
		"who may not wait asks without a pause until what others have left behind is cleared away",
		[]edit{{"core/acquire.go", "slices.Clone(l.leftovers)", "slices.Clone(l.leftovers[:0])"}, {"core/acquire.go", "c.story.Attempts < mostAttempts && ", ""}},
	},
	{
		"while most nodes of a RedLock say that a key is held, those who wait call each other without end",
		[]edit{{"core/internal/redlock/watch.go", "len(w.free) >= r.quorum", "len(w.free) > 0"}},
	},
}

func TestMutantsAreFound(t *testing.T) {
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			overlay := m.make(t)
			if !*find {
				return
			}
			cmd := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-count=1", "-run", "TestSimulation", ".", "-v", "-sim.for", "3m",
				fmt.Sprint("-sim.fallback=", strings.HasPrefix(m.edits[0].file, "fallback/")))
			out, err := cmd.CombinedOutput()
			said := regexp.MustCompile(`after \d+ runs|BROKEN: .*`).FindAllString(string(out), -1)
			if err == nil || len(said) < 2 {
				t.Fatalf("it is not found:\n%s", out)
			}
			t.Log(strings.Join(said, ": "))
		})
	}
}

// make lays the edited files over the module's, which stay as they are.
func (m *mutant) make(t *testing.T) (overlay string) {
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
			t.Fatalf("%s: %q stands there %d times, want once", e.file, e.old, n)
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
