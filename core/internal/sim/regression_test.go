package sim

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/internal/redlock"
	"github.com/latchkit/latchkit/fallback"
)

// These are faults that the simulation found and that a short script reproduces. The others are in tests/mutants.

// scenario is a server, 1 ms from its processes, for tests that script one fault.
type scenario struct {
	*testing.T
	server *server
}

func runScenario(t *testing.T, test func(s scenario)) {
	synctest.Test(t, func(t *testing.T) {
		ck := newChecker(config{})
		ck.stop = func() {}
		test(scenario{t, newServer("server", ck, false, 1)})
		time.Sleep(latePacket)
	})
}

func (s scenario) process(name string, wrap func(core.Backend) core.Backend) *core.Locks {
	s.Helper()
	locks, err := core.New(wrap(s.server.link(name, time.Millisecond, rand.New(rand.NewPCG(1, 1)))), core.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { locks.Close(s.Context()) })
	return locks
}

func unwrapped(b core.Backend) core.Backend { return b }

func (s scenario) acquire(l core.Locker, opts ...core.Option) *core.Lease {
	s.Helper()
	lease, err := l.Acquire(context.Background(), "order:42", opts...)
	if err != nil {
		s.Fatal(err)
	}
	return lease
}

func TestWait_BehindAForcedHolder(t *testing.T) {
	runScenario(t, func(s scenario) {
		local, remote := s.process("A", unwrapped), s.process("B", unwrapped)
		s.acquire(local, core.WithTTL(3*time.Second))
		served := make(chan time.Time)
		go func() {
			lease, err := local.Acquire(context.Background(), "order:42", core.WithWait(time.Minute))
			if err != nil {
				t.Error(err)
			}
			lease.Release(context.Background())
			served <- time.Now()
		}()
		synctest.Wait()
		if err := remote.ForceRelease(context.Background(), "order:42"); err != nil {
			t.Fatal(err)
		}
		other := s.acquire(remote)
		time.Sleep(5 * time.Second) // the first holder learns of it
		other.Release(context.Background())
		free := time.Now()
		if late := (<-served).Sub(free); late > 100*time.Millisecond {
			t.Errorf("the key was free for %v", late)
		}
	})
}

func TestFair_KeepsItsPlaceThroughAHang(t *testing.T) {
	runScenario(t, func(s scenario) {
		holder, first, second := s.process("A", unwrapped), s.process("B", unwrapped), s.process("C", unwrapped)
		held := s.acquire(holder)
		served := make(chan string, 2)
		wait := func(name string, locks *core.Locks) {
			s.acquire(locks, core.WithFair(), core.WithWait(core.Forever)).Release(context.Background())
			served <- name
		}
		s.server.set(func() { s.server.hangs = make(chan struct{}) })
		go wait("first", first)
		time.Sleep(5 * time.Second)
		s.server.set(func() { close(s.server.hangs); s.server.hangs = nil })
		time.Sleep(time.Second)
		go wait("second", second)
		time.Sleep(40 * time.Second)
		held.Release(context.Background())
		if name := <-served; name != "first" {
			t.Errorf("the %s was served first", name)
		}
		<-served
	})
}

func TestWait_BacksOffFromARefusingServer(t *testing.T) {
	runScenario(t, func(s scenario) {
		s.server.refuses = true
		_, err := s.process("A", unwrapped).Acquire(context.Background(), "order:42", core.WithWait(10*time.Second))
		if !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("%v, want ErrUnavailable", err)
		}
		if attempts := s.server.checker.keys["order:42"].rate.attempts; attempts > 20 {
			t.Errorf("%d attempts in a second", attempts)
		}
	})
}

func withFallback(b core.Backend) core.Backend {
	return fallback.Wrap(b, fallback.WithLogger(slog.New(slog.DiscardHandler)))
}

// hang makes the server hang until resume is called, which opens the breaker of locks.
func (s scenario) hang(locks *core.Locks) (resume func()) {
	s.server.set(func() { s.server.hangs = make(chan struct{}) })
	for _, key := range []string{"1", "2", "3"} {
		go locks.Acquire(context.Background(), key)
		time.Sleep(150 * time.Millisecond)
	}
	return func() { s.server.set(func() { close(s.server.hangs); s.server.hangs = nil }) }
}

func TestFallback_ShortExtendDoesNotShorten(t *testing.T) {
	runScenario(t, func(s scenario) {
		local, remote := s.process("A", withFallback), s.process("B", unwrapped)
		lease := s.acquire(local)
		resume := s.hang(local)
		time.Sleep(3 * time.Second)
		if err := lease.Extend(context.Background(), time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		resume()
		time.Sleep(10 * time.Second)
		if other, err := remote.Acquire(context.Background(), "order:42"); err == nil {
			t.Errorf("somebody else has the key, while the first has it for %v more", lease.Remaining())
			other.Release(context.Background())
		}
		if err := lease.Release(context.Background()); err != nil {
			t.Error(err)
		}
	})
}

func TestFallback_OnceDuringAHangIsNotRepeated(t *testing.T) {
	runScenario(t, func(s scenario) {
		locks := s.process("A", withFallback)
		runs := 0
		once := func() error {
			_, err := core.Once(context.Background(), locks, "order:42", time.Minute, func(context.Context) (int, error) {
				runs++
				return runs, nil
			})
			return err
		}
		resume := s.hang(locks)
		if err := once(); err != nil {
			t.Error(err)
		}
		resume()
		for range 50 {
			time.Sleep(100 * time.Millisecond)
			if err := once(); err != nil && !errors.Is(err, core.ErrNotAcquired) {
				t.Error(err)
			}
		}
		if runs != 1 {
			t.Errorf("it was done %d times", runs)
		}
	})
}

// After a ForceRelease, a RedLock's tokens are ahead of its clocks. The clocks then do not stay ahead of
// the tokens that a hand-off would issue.
func TestFence_GrowsAfterAHandOffAndACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ck := newChecker(config{redlock: true})
		var servers []*server
		for _, name := range []string{"1", "2", "3"} {
			servers = append(servers, newServer(name, ck, true, 1))
		}
		process := func(name string) (locks *core.Locks, die func()) {
			var links []*link
			var nodes []redlock.Node
			for _, s := range servers {
				l := s.link(name, time.Millisecond, rand.New(rand.NewPCG(1, 1)))
				links, nodes = append(links, l), append(nodes, l)
			}
			locks, err := core.New(redlock.New(nodes), core.WithTTL(time.Second), core.WithWait(time.Minute), core.WithLabel("the same"))
			if err != nil {
				t.Fatal(err)
			}
			return locks, func() {
				for _, l := range links {
					l.set(func() { l.dead = true })
				}
			}
		}
		local, die := process("A")
		remote, _ := process("B")
		if err := remote.ForceRelease(t.Context(), "order:42"); err != nil {
			t.Fatal(err)
		}
		last, served := int64(0), 0
		var users sync.WaitGroup
		for range 10 {
			users.Go(func() {
				lease, err := local.Acquire(context.Background(), "order:42")
				if err != nil {
					t.Error(err)
					return
				}
				time.Sleep(10 * time.Microsecond)
				last = lease.Fence()
				if served++; served == 10 {
					die()
					return
				}
				lease.Release(context.Background())
			})
		}
		users.Wait()
		lease, err := remote.Acquire(context.Background(), "order:42")
		if err != nil || lease.Fence() <= last {
			t.Errorf("fence %d after %d, %v", lease.Fence(), last, err)
		}
		time.Sleep(latePacket)
	})
}
