package core_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestLead_ReturnsWhenTheWorkIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := core.Local()
		one, two := newLocks(t, b), newLocks(t, b)
		var running, runs atomic.Int64
		work := func(ctx context.Context) error {
			if running.Add(1) != 1 {
				t.Error("two leaders at once")
			}
			defer running.Add(-1)
			runs.Add(1)
			if lease, ok := core.FromContext(ctx); !ok || lease.Key() != "job" {
				t.Error("no lease in the context")
			}
			time.Sleep(time.Minute)
			return ctx.Err()
		}
		done := make(chan error, 2)
		for _, l := range []*core.Locks{one, two} {
			go func() { done <- core.Lead(t.Context(), l, "job", work) }()
		}
		for range 2 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		if runs.Load() != 2 {
			t.Errorf("%d runs, want one each", runs.Load())
		}
	})
}

func TestLead_BacksOffAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := core.Local()
		one, two := newLocks(t, b), newLocks(t, b)
		broken := fmt.Errorf("the job has lost another lock: %w", core.ErrLost)
		var runs []time.Duration
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		began := time.Now()
		err := core.Lead(ctx, one, "job", func(context.Context) error {
			runs = append(runs, time.Since(began))
			if len(runs) == 2 { // meanwhile the key is free for others
				time.AfterFunc(time.Millisecond, func() { release(t, acquire(t, two, "job")) })
			}
			return broken
		})
		wantErr(t, err, context.DeadlineExceeded, broken)
		// The backoff starts at 0.5 to 1 s and grows to 30 to 60 s.
		if len(runs) < 10 || len(runs) > 26 {
			t.Errorf("%d runs in 10 min of failing: %v", len(runs), runs)
		}
		if pause := runs[1] - runs[0]; pause < 500*time.Millisecond || pause > time.Second {
			t.Errorf("the first pause is %v", pause)
		}
	})
}

func TestLead_RunsAgainAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := core.Local()
		locks, operator := newLocks(t, b, core.WithTTL(time.Second)), newLocks(t, b)
		runs := 0
		err := core.Lead(t.Context(), locks, "job", func(ctx context.Context) error {
			if runs++; runs == 1 {
				if err := operator.ForceRelease(ctx, "job"); err != nil {
					t.Error(err)
				}
				<-ctx.Done()
				wantErr(t, context.Cause(ctx), core.ErrLost)
			}
			return nil // which does not count the first time
		})
		if err != nil || runs != 2 {
			t.Errorf("Lead made %d runs and returned %v, want 2 runs and no error", runs, err)
		}
	})
}

// Another process may have led since the key was force-released, so the run does not count.
func TestLead_RunsAgainAfterALossFoundAtRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, runs := core.Local(), 0
		began := time.Now()
		err := core.Lead(t.Context(), newLocks(t, store), "job", func(context.Context) error {
			if runs++; runs == 1 {
				return store.(driver.Inspector).ForceRelease(t.Context(), driver.Key{Name: "job"})
			}
			return nil
		})
		if took := time.Since(began); err != nil || runs != 2 || took > time.Second {
			t.Errorf("Lead made %d runs in %v and returned %v, want 2 runs within 1 s and no error", runs, took, err)
		}
	})
}

func TestLead_PermanentErrors(t *testing.T) {
	locks := newLocks(t, core.Local())
	never := func(context.Context) error { t.Error("fn ran"); return nil }
	wantErr(t, core.Lead(t.Context(), locks, "", never), core.ErrInvalidKey)
	wantErr(t, core.Lead(t.Context(), locks, "k", never, core.WithTTL(-1)), core.ErrInvalidOption)
	denied := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, core.ErrDenied })
	wantErr(t, core.Lead(t.Context(), denied, "k", never), core.ErrDenied)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	wantErr(t, core.Lead(ctx, locks, "k", never), context.Canceled)
	func() {
		defer func() {
			if recover() != "boom" {
				t.Error("the panic was swallowed")
			}
		}()
		_ = core.Lead(t.Context(), locks, "k", func(context.Context) error { panic("boom") })
	}()
	release(t, acquire(t, locks, "k"))
}

func TestLead_LongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recovery := time.Now().Add(5 * time.Minute)
		var tries atomic.Int64
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if !time.Now().Before(recovery) {
				return nil
			}
			if call == "acquire" {
				tries.Add(1)
			}
			return core.ErrUnavailable
		}}, core.WithTTL(10*time.Second))
		err := core.Lead(t.Context(), locks, "job", func(context.Context) error {
			if late := time.Since(recovery); late < 0 || late > 11*time.Second {
				t.Errorf("led %v after the backend recovered", late)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if tries := tries.Load(); tries > 10*5*60 { // ten a second
			t.Errorf("%d attempts in 5 min", tries)
		}
	})
}

// The leader cannot reach the backend any more. It steps down at its deadline, before the standby
// takes over.
func TestLead_LeaderIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 10 * time.Second
		backend, cutOff := core.Local(), time.Now().Add(time.Minute)
		leader := newLocks(t, hookedBackend{backend, func(string, driver.Hold) error {
			if time.Now().After(cutOff) {
				return core.ErrUnavailable
			}
			return nil
		}}, core.WithTTL(ttl))

		var steppedDown atomic.Bool
		go core.Lead(t.Context(), leader, "job", func(ctx context.Context) error {
			<-ctx.Done()
			if lease, _ := core.FromContext(ctx); !time.Now().Equal(lease.Deadline()) {
				t.Errorf("its context ended %v after its deadline", time.Since(lease.Deadline()))
			}
			steppedDown.Store(true)
			return ctx.Err()
		})
		synctest.Wait()

		must(t, core.Lead(t.Context(), newLocks(t, backend), "job", func(context.Context) error { return nil }))
		if took := time.Since(cutOff); !steppedDown.Load() || took < 0 || took > ttl {
			t.Errorf("the standby took over after %v; the leader had stepped down: %v", took, steppedDown.Load())
		}
	})
}

// The leader must step down, and one process must lead after the recovery.
func TestLead_OutageLongerThanTheTTL(t *testing.T) {
	for name, c := range map[string]struct{ fail, restore func(*redistest.Server) }{
		"hangs": {(*redistest.Server).Pause, (*redistest.Server).Resume},
		"gone":  {(*redistest.Server).Kill, (*redistest.Server).Restart},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // it mostly waits
			testLeadThroughOutage(t, redistest.Start(t), c.fail, c.restore)
		})
	}
}

func testLeadThroughOutage(t *testing.T, server *redistest.Server, fail, restore func(*redistest.Server)) {
	const ttl = time.Second
	var running atomic.Int64
	var latest atomic.Pointer[core.Lease]
	hasLeader := func() bool { return running.Load() > 0 }

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 2)
	for range 2 {
		locks := newLocks(t, core.Redis(server.Client()), core.WithTTL(ttl))
		go func() {
			done <- core.Lead(ctx, locks, "job", func(ctx context.Context) error {
				// On a busy machine a function may start or return late, so compare the leases.
				lease, _ := core.FromContext(ctx)
				if previous := latest.Swap(lease); previous.Remaining() > 0 && lease.Remaining() > 0 && ctx.Err() == nil {
					t.Error("two leaders at once")
				}
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return ctx.Err()
			})
		}()
	}

	testwait.Until(t, "a process leads", hasLeader)
	fail(server)
	testwait.Until(t, "the leader steps down", func() bool { return !hasLeader() })
	time.Sleep(2 * ttl) // the calls in flight time out
	restore(server)
	testwait.Until(t, "a process leads again", hasLeader)

	cancel()
	for range 2 {
		wantErr(t, <-done, context.Canceled)
	}
}

func TestLead_LeaderIsKilled(t *testing.T) {
	t.Parallel() // it mostly waits
	server := redistest.Start(t)
	const ttl = time.Second
	locks := newLocks(t, core.Redis(server.Client()))

	leader := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLead_ChildProcess$", "-test.v")
	leader.Env = append(os.Environ(), "LATCHKIT_LEADS="+server.Addr()+" "+ttl.String())
	must(t, leader.Start())

	var leaseEnd time.Time // the leader's lease lasts at least until then
	testwait.Until(t, "the child process leads", func() bool {
		inspected := time.Now()
		info, err := locks.Inspect(t.Context(), "job")
		if err != nil || !info.Held {
			return false
		}
		leaseEnd = inspected.Add(info.Holders[0].Remaining)
		return true
	})
	must(t, leader.Process.Kill())
	_ = leader.Wait()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, core.Lead(ctx, locks, "job", func(context.Context) error {
		if early := time.Until(leaseEnd); early > 5*time.Millisecond {
			t.Errorf("the standby took over %v before the leader's lease had ended", early)
		}
		return nil
	}))
}

// TestLead_ChildProcess is the process that is killed; in a normal test run it does nothing.
func TestLead_ChildProcess(t *testing.T) {
	args := strings.Fields(os.Getenv("LATCHKIT_LEADS"))
	if len(args) != 2 {
		return
	}
	ttl, err := time.ParseDuration(args[1])
	if err != nil {
		t.Fatal(err)
	}
	locks := newChildLocks(t, redis.NewClient(&redis.Options{Addr: args[0]}), ttl)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // in case the parent dies
	defer cancel()
	fmt.Println(core.Lead(ctx, locks, "job", func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}))
}

// The work stops early and returns nil, and the release succeeds.
func TestLead_InterruptedWorkIsNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		time.AfterFunc(time.Second, func() { locks.Close(t.Context()) })
		err := core.Lead(t.Context(), locks, "k", func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		})
		wantErr(t, err, core.ErrClosed)
	})
}
