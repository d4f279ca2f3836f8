//go:build unix

package core_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// fencedWrite is a resource that rejects a lower token than it has seen.
var fencedWrite = redis.NewScript(`
if tonumber(redis.call('GET', KEYS[1]) or '0') > tonumber(ARGV[1]) then
  return 'refused'
end
redis.call('SET', KEYS[1], ARGV[1])
return 'written'`)

// A holder is paused for longer than its TTL. When it resumes it learns that the lease is lost, its
// Release does not free the new holder's key, and a fenced resource rejects its late write.
func TestPausedProcess_LosesLease(t *testing.T) {
	t.Parallel() // it mostly waits
	server := redistest.Start(t)
	rdb := server.Client()
	holder := exec.Command(os.Args[0], "-test.run=^TestChildIsStopped$", "-test.v")
	holder.Env = append(os.Environ(), "LATCHKIT_STOPPED="+server.Addr())
	pipe, err := holder.StdoutPipe()
	must(t, err)
	holder.Stderr = holder.Stdout
	must(t, holder.Start())
	defer func() {
		_ = holder.Process.Kill()
		_ = holder.Wait()
	}()
	output := bufio.NewScanner(pipe)
	awaitLine := func(prefix string) string {
		for output.Scan() {
			if rest, ok := strings.CutPrefix(output.Text(), prefix); ok {
				return rest
			}
			t.Log("the holder:", output.Text())
		}
		t.Fatalf("the process ended before it said %q", prefix)
		return ""
	}
	if got := awaitLine("first write: "); got != "written" {
		t.Fatalf("the holder's write was %s", got)
	}
	must(t, holder.Process.Signal(syscall.SIGSTOP))
	next := acquire(t, newLocks(t, core.Redis(rdb)), "k", core.WithWait(20*time.Second))
	if got, err := fencedWrite.Run(t.Context(), rdb, []string{"store"}, next.Fence()).Text(); got != "written" {
		t.Fatalf("the next one's write with fence %d: %s, %v; %v", next.Fence(), got, err, rdb.Get(t.Context(), "store"))
	}
	must(t, rdb.LPush(t.Context(), "overtaken", 1).Err())
	must(t, holder.Process.Signal(syscall.SIGCONT))
	if got := awaitLine("late write: "); got != "refused" {
		t.Errorf("the late write was %s", got)
	}
	for _, expected := range []string{"context: ", "release: "} {
		if got := awaitLine(expected); got != "lost" {
			t.Errorf("%s%s, want lost", expected, got)
		}
	}
	if rdb.Exists(t.Context(), "k").Val() != 1 {
		t.Error("the next one's key is gone")
	}
	release(t, next)
}

// TestChildIsStopped is the paused process. It does nothing when run directly.
func TestChildIsStopped(t *testing.T) {
	addr := os.Getenv("LATCHKIT_STOPPED")
	if addr == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // in case its parent dies
	defer cancel()
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	locks := newChildLocks(t, rdb, time.Second)
	lease := acquire(t, locks, "k")
	write := func() string {
		reply, err := fencedWrite.Run(ctx, rdb, []string{"store"}, lease.Fence()).Text()
		must(t, err)
		return reply
	}
	word := func(err error) string {
		if errors.Is(err, core.ErrLost) {
			return "lost"
		}
		return fmt.Sprint(err)
	}
	fmt.Println("first write:", write())
	select {
	case <-lease.Context().Done():
	case <-ctx.Done():
	}
	must(t, rdb.BLPop(ctx, time.Minute, "overtaken").Err()) // on a busy machine the lease may be lost before the process is stopped
	fmt.Println("late write:", write())
	fmt.Println("context:", word(context.Cause(lease.Context())))
	fmt.Println("release:", word(lease.Release(ctx)))
}
