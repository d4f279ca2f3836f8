//go:build unix

package pglock_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/pglock"
)

// The test binary runs as a worker if this variable holds a workerConfig.
const workerVariable = "LATCHKIT_PGLOCK_WORKER"

type workerConfig struct {
	Driver, DSN string
	Journal     string // the file to which each holder appends a line
	Rounds      int    // the worker is killed while it holds the lock for the last time
}

func workIfChild() {
	text, isChild := os.LookupEnv(workerVariable)
	if !isChild {
		return
	}

	var config workerConfig
	if err := json.Unmarshal([]byte(text), &config); err != nil {
		log.Fatal(err)
	}
	locks, err := core.New(pglock.Backend(config.Driver, config.DSN), core.WithTTL(2*time.Second), core.WithWait(time.Minute))
	if err != nil {
		log.Fatal(err)
	}

	for round := 1; ; round++ {
		err := core.Do(context.Background(), locks, "k", func(ctx context.Context) error {
			lease, _ := core.FromContext(ctx)
			return writeJournal(config.Journal, lease, round == config.Rounds)
		})
		if err != nil && !errors.Is(err, core.ErrUnavailable) && !errors.Is(err, core.ErrLost) { // those of a busy machine
			log.Fatal(err)
		}
	}
}

// writeJournal records the fencing token of a lease, and the time in which its holder relied on it.
// A holder that is killed relies on it until its deadline.
func writeJournal(path string, lease *core.Lease, kill bool) error {
	from := time.Now()
	time.Sleep(5 * time.Millisecond) // the work
	until := time.Now()
	remaining := lease.Remaining()
	if kill {
		defer syscall.Kill(os.Getpid(), syscall.SIGKILL)
		until = until.Add(remaining)
	}
	if remaining <= 0 {
		return core.ErrLost
	}

	journal, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer journal.Close()
	_, err = fmt.Fprintln(journal, from.UnixMicro(), until.UnixMicro(), lease.Fence())
	return err
}

func TestProcesses_KilledHoldersNeverOverlap(t *testing.T) {
	skipIfShort(t)
	onEachDriver(t, func(t *testing.T, db *database) {
		journal := filepath.Join(t.TempDir(), "journal")
		var workers []func() ([]byte, error)
		for _, rounds := range []int{10, 20, 30} {
			config, err := json.Marshal(workerConfig{db.client.driver, db.dsn(), journal, rounds})
			must(t, err)
			worker := exec.CommandContext(t.Context(), os.Args[0])
			worker.Env = append(os.Environ(), workerVariable+"="+string(config))
			workers = append(workers, async(worker.CombinedOutput))
		}
		for _, wait := range workers {
			if output, err := wait(); err == nil || err.Error() != "signal: killed" || strings.Contains(string(output), "DATA RACE") {
				t.Fatalf("a worker ended with %v:\n%s", err, output)
			}
		}

		text, err := os.ReadFile(journal)
		must(t, err)
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		if len(lines) < 30 {
			t.Fatalf("only %d of 60 holders did their work", len(lines))
		}

		slices.Sort(lines) // by start, because the numbers have the same length
		var lastUntil, lastFence int64
		for i, line := range lines {
			var from, until, fence int64
			_, err := fmt.Sscan(line, &from, &until, &fence)
			must(t, err)
			if from < lastUntil || fence <= lastFence {
				t.Errorf("holder %q follows %q", line, lines[i-1])
			}
			lastUntil, lastFence = until, fence
		}
	})
}
