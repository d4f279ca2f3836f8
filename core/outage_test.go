package core_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Without a fallback those who may wait outlast an outage that is longer than all that is tried once, also those who come in the
// middle of it.
func TestCallersWaitUntilRedisIsBack(t *testing.T) {
	for name, outage := range map[string]struct{ begin, end func(*redistest.Server) }{
		"dead":    {(*redistest.Server).Kill, (*redistest.Server).Restart},
		"hanging": {(*redistest.Server).Pause, (*redistest.Server).Resume},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // it mostly waits
			server := redistest.Start(t)
			first := newLocks(t, core.Redis(server.Client()))
			holder := acquire(t, first, "order:42")
			var served atomic.Int32
			var callers sync.WaitGroup
			come := func() { // fifteen, in three processes
				for range 3 {
					locks := newLocks(t, core.Redis(server.NewClient(nil)), core.WithWait(time.Minute))
					for range 5 {
						callers.Go(func() {
							if lease, err := locks.Acquire(t.Context(), "order:42"); err != nil {
								t.Error(err)
							} else if served.Add(1); lease.Release(t.Context()) != nil {
								t.Error("it could not be released")
							}
						})
					}
				}
			}
			come()
			eventually(t, 10*time.Second, "they wait", func() bool {
				info, err := first.Inspect(t.Context(), "order:42")
				return err == nil && info.Waiters == 3
			})
			outage.begin(server)
			come()
			time.Sleep(driver.TripLimit + 500*time.Millisecond)
			if n := served.Load(); n > 0 {
				t.Errorf("%d were served while Redis was away", n)
			}
			outage.end(server)
			back := time.Now()
			_ = holder.Release(t.Context()) // a server that died does not know it any more
			callers.Wait()
			if took := time.Since(back); served.Load() != 30 || took > 10*time.Second {
				t.Errorf("%d of 30 were served, the last of them %v after Redis was back", served.Load(), took)
			}
		})
	}
}

// Nobody has the key, and Redis says nothing at all: that is no reason to tell a caller that somebody has it.
func TestSilenceIsNotTakenForAHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, bent{core.Local(), func(call string, _ driver.Hold) error {
			time.Sleep(driver.TripLimit)
			return core.ErrUnavailable
		}})
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				_, err := locks.Acquire(context.Background(), "order:42", core.WithWait(time.Second))
				if !errors.Is(err, core.ErrUnavailable) || errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("after a wait: %v", err)
				}
			})
		}
		for _, wait := range []time.Duration{0, core.Forever} {
			callers.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				_, err := locks.Acquire(ctx, "order:43", core.WithWait(wait))
				if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("after the context's deadline: %v", err)
				}
			})
		}
		callers.Wait()
	})
}

// twice is a store on a network that repeats: its grants were asked for twice, and the older question is late.
type twice struct{ bent }

func (b twice) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := b.bent.Acquire(ctx, h)
	grant.Repeated = true
	return grant, err
}

// The older question arrives when everything else about it is over.
func TestALateQuestionLocksNothingForLong(t *testing.T) {
	for name, use := range map[string]func(t *testing.T, locks *core.Locks, store core.Backend){
		"the release was repeated as well": func(t *testing.T, locks *core.Locks, _ core.Backend) {
			wantErr(t, acquire(t, locks, "order:42").Release(t.Context()), core.ErrUnavailable)
		},
		"it was refused": func(t *testing.T, locks *core.Locks, store core.Backend) {
			theirs := acquire(t, newLocks(t, store), "order:42")
			_, err := locks.Acquire(t.Context(), "order:42")
			wantErr(t, err, core.ErrNotAcquired)
			release(t, theirs)
		},
		"the lock was lost": func(t *testing.T, locks *core.Locks, store core.Backend) {
			lease := acquire(t, locks, "order:42")
			must(t, newLocks(t, store).ForceRelease(t.Context(), "order:42"))
			_ = lease.Extend(t.Context(), time.Minute)
			wantErr(t, lease.Release(t.Context()), core.ErrLost)
		},
		"only the release has found that it was lost": func(t *testing.T, locks *core.Locks, store core.Backend) {
			lease := acquire(t, locks, "order:42")
			must(t, newLocks(t, store).ForceRelease(t.Context(), "order:42"))
			_ = lease.Release(t.Context())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := core.Local()
				var asked driver.Hold
				var releases atomic.Int32
				locks := newLocks(t, twice{bent{store, func(call string, h driver.Hold) error {
					if call == "acquire" {
						asked = h
					} else if call == "release" && releases.Add(1) == 1 {
						return core.ErrUnavailable
					}
					return nil
				}}})
				use(t, locks, store)
				time.Sleep(time.Second)
				_, err := store.Acquire(t.Context(), asked)
				must(t, err)
				began := time.Now()
				release(t, acquire(t, newLocks(t, store), "order:42", core.WithWait(time.Minute)))
				if took := time.Since(began); took > 5*time.Second {
					t.Errorf("nobody had the key, and it was locked for %v", took)
				}
			})
		})
	}
}

// outage is a store that can be away. What was asked of it last before it went was done, but not answered.
type outage struct {
	bent
	away atomic.Bool
}

func newOutage(store core.Backend) *outage {
	o := &outage{}
	o.bent = bent{store, func(call string, h driver.Hold) error {
		if !o.away.Load() {
			return nil
		}
		if call == "acquire" {
			_, _ = store.Acquire(context.Background(), h)
		}
		time.Sleep(time.Millisecond)
		return core.ErrUnavailable
	}}
	return o
}

func wantResult(t *testing.T, err error, result string) {
	t.Helper()
	var busy *core.NotAcquiredError
	if !errors.As(err, &busy) || string(busy.Result) != result {
		t.Errorf("got %v, want the result %q", err, result)
	}
}

// The store is away when the work is done, and has forgotten the lock when it is back. Who waits must not do the work again.
func TestCompletedWorkIsNotDoneAgainAfterAnOutage(t *testing.T) {
	for name, opt := range map[string]core.Option{"in order": core.WithFair(), "in no order": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for i := range 50 {
					store := newOutage(core.Local())
					locks := newLocks(t, store, core.WithTTL(time.Second))
					lease := acquire(t, locks, "order:42", opt)
					answers := make(chan error, 2)
					ask := func() {
						_, err := locks.Acquire(t.Context(), "order:42", core.WithWait(time.Minute), opt)
						answers <- err
					}
					go ask()
					time.Sleep(200 * time.Millisecond)
					store.away.Store(true)
					wantErr(t, lease.Complete(t.Context(), []byte("paid"), time.Hour), core.ErrUnavailable)
					go ask()
					time.Sleep(3*time.Second + time.Duration(i)*7*time.Millisecond)
					store.away.Store(false)
					for range 2 {
						var busy *core.NotAcquiredError
						if err := <-answers; !errors.As(err, &busy) || string(busy.Result) != "paid" {
							t.Fatalf("the work is done, and who waits is told %v", err)
						}
					}
				}
			})
		})
	}
}

// As above, for a lock that was asked for twice, and another process waits for the key.
func TestCompletedWorkIsNotDoneAgainElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := strings.Repeat("paid", 1<<20) // so that it is not sent all the time
		for i := range 10 {
			store := newOutage(core.Local())
			lease := acquire(t, newLocks(t, twice{store.bent}), "order:42")
			answer := make(chan error, 1)
			go func() {
				_, err := newLocks(t, store.Backend).Acquire(t.Context(), "order:42", core.WithWait(time.Minute))
				answer <- err
			}()
			time.Sleep(10 * time.Millisecond)
			store.away.Store(true)
			wantErr(t, lease.Complete(t.Context(), []byte(large), time.Hour), core.ErrUnavailable)
			time.Sleep(time.Second + time.Duration(i)*100*time.Millisecond)
			store.away.Store(false)
			wantResult(t, <-answer, large)
		}
	})
}

// What was completed in an outage reaches the store soon after it, whatever else is to be cleared away, and is not given up when an
// attempt has the key that nobody waits for.
func TestCompletedWorkIsKnownSoonAfterAnOutage(t *testing.T) {
	for _, long := range []time.Duration{10 * time.Second, 2 * time.Minute} {
		t.Run(long.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { completedInAnOutage(t, 0, core.ErrUnavailable, long) })
		})
	}
	t.Run("the lease was lost in it", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { completedInAnOutage(t, 6*time.Second, core.ErrLost, 10*time.Second) })
	})
}

func completedInAnOutage(t *testing.T, work time.Duration, told error, long time.Duration) {
	store := newOutage(core.Local())
	locks := newLocks(t, store, core.WithTTL(5*time.Second))
	lease := acquire(t, locks, "order:42")
	store.away.Store(true)
	for i := range 5000 {
		go func() { _, _ = locks.Acquire(context.Background(), fmt.Sprint("order:", 100+i)) }()
	}
	time.Sleep(work)
	result := []byte("paid")
	wantErr(t, lease.Complete(t.Context(), result, time.Hour), told)
	copy(result, "free") // it is the caller's own again
	time.Sleep(long)
	_, err := store.Backend.Acquire(t.Context(), driver.Hold{Key: driver.Key{Name: "order:42"}, Owner: driver.NewOwner(), TTL: time.Second})
	must(t, err)
	store.away.Store(false)
	time.Sleep(2 * time.Second)
	for _, locks := range []*core.Locks{locks, newLocks(t, store)} {
		_, err = locks.Acquire(t.Context(), "order:42")
		wantResult(t, err, "paid")
	}
}

// A process stood still past its lease, and the same request has come again by the time the work is done. Redis has granted that one.
func TestALateResultBesideARepetition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, bent{store, func(string, driver.Hold) error {
			time.Sleep(10 * time.Millisecond)
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithTTL(time.Second), core.WithoutRenewal())
		time.Sleep(time.Second)
		answer := make(chan error)
		go func() {
			_, err := locks.Acquire(context.Background(), "order:42")
			answer <- err
		}()
		time.Sleep(5 * time.Millisecond)
		wantErr(t, lease.Complete(t.Context(), []byte("paid"), time.Hour), core.ErrLost)
		wantResult(t, <-answer, "paid")
		time.Sleep(time.Second)
		_, err := newLocks(t, store).Acquire(t.Context(), "order:42")
		wantResult(t, err, "paid")
	})
}

// The server's password was changed, and the client has the old one for a while.
func TestCompletedWorkIsKnownOnceTheServerAllowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var denies atomic.Bool
		store := core.Local()
		locks := newLocks(t, bent{store, func(call string, _ driver.Hold) error {
			if denies.Load() {
				return core.ErrDenied
			}
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithTTL(5*time.Second))
		denies.Store(true)
		wantErr(t, lease.Complete(t.Context(), []byte("paid"), time.Hour), core.ErrDenied)
		if lost := locks.Losses(); len(lost) != 1 || lost[0].Reason != "denied" {
			t.Errorf("nobody is told: %+v", lost)
		}
		time.Sleep(time.Minute)
		denies.Store(false)
		time.Sleep(6 * time.Second)
		_, err := newLocks(t, store).Acquire(t.Context(), "order:42")
		wantResult(t, err, "paid")
	})
}

// A server may never take a large result, or not in time. To send it all the time would leave no room for others.
func TestALargeResultIsNotSentAllTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int32
		locks := newLocks(t, bent{core.Local(), func(call string, _ driver.Hold) error {
			if call == "release" {
				sent.Add(1)
				return core.ErrUnavailable
			}
			return nil
		}})
		wantErr(t, acquire(t, locks, "report").Complete(t.Context(), make([]byte, 10<<20), time.Minute), core.ErrUnavailable)
		time.Sleep(50 * time.Second)
		if n := sent.Load(); n > 12 {
			t.Errorf("10 MiB were sent %d times in 50 s", n)
		}
	})
}

// The lock was taken away, and somebody else is at work: who asks here has to wait for that one's result too.
func TestAResultThatComesTooLateGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks, other := newLocks(t, store), newLocks(t, store)
		lease := acquire(t, locks, "order:42")
		must(t, other.ForceRelease(t.Context(), "order:42"))
		theirs := acquire(t, other, "order:42")
		wantErr(t, lease.Complete(t.Context(), []byte("ours"), time.Hour), core.ErrLost)
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, func() { _ = theirs.Complete(t.Context(), []byte("theirs"), time.Hour) })
		_, err := locks.Acquire(t.Context(), "order:42", core.WithWait(time.Minute))
		wantResult(t, err, "theirs")
	})
}

// The cooldown is over before the store is back, and the lock's TTL is not.
func TestACooldownThatEndsInAnOutageLocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newOutage(core.Local())
		lease := acquire(t, newLocks(t, store), "order:42", core.WithTTL(time.Hour))
		store.away.Store(true)
		wantErr(t, lease.ReleaseAfter(t.Context(), time.Second), core.ErrUnavailable)
		time.Sleep(5 * time.Second)
		store.away.Store(false)
		release(t, acquire(t, newLocks(t, store), "order:42", core.WithWait(6*time.Second)))
	})
}

// Close has time, and the store is back soon. What was completed while it was away is known to it then.
func TestCloseWaitsUntilCompletedWorkIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newOutage(core.Local())
		locks := newLocks(t, store)
		lease := acquire(t, locks, "order:42")
		store.away.Store(true)
		wantErr(t, lease.Complete(t.Context(), []byte("paid"), time.Hour), core.ErrUnavailable)
		time.AfterFunc(3*time.Second, func() { store.away.Store(false) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		must(t, locks.Close(ctx))
		_, err := newLocks(t, store).Acquire(t.Context(), "order:42")
		wantResult(t, err, "paid")
	})
}

// frees notes whether a key was to be free again.
type frees struct {
	*outage
	freed atomic.Bool
}

func (f *frees) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if after.Keep == 0 {
		f.freed.Store(true)
	}
	return f.outage.Release(ctx, h, after)
}

// Close has no time, and says so. It leaves the key to its TTL: who has it before that does the work again.
func TestCloseTellsOfWorkThatMayBeDoneAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &frees{outage: newOutage(core.Local())}
		locks := newLocks(t, store)
		lease := acquire(t, locks, "order:42")
		store.away.Store(true)
		wantErr(t, lease.ReleaseAfter(t.Context(), time.Hour), core.ErrUnavailable)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		wantErr(t, locks.Close(ctx), context.DeadlineExceeded)
		if took := time.Since(began); took > 4*time.Second || store.freed.Load() {
			t.Errorf("it took %v, and was to free the key: %v", took, store.freed.Load())
		}
	})
}

// A caller that wants replicas, which are away, keeps nobody waiting who wants none.
func TestWhoWantsTooMuchDoesNotStandInTheWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, bent{core.Local(), func(_ string, h driver.Hold) error {
			if h.Replicas > 0 {
				return core.ErrUnavailable
			}
			return nil
		}})
		go func() {
			_, _ = locks.Acquire(t.Context(), "order:42", core.WithReplicas(1, time.Millisecond), core.WithWait(time.Minute))
		}()
		time.Sleep(time.Second)
		release(t, acquire(t, locks, "order:42", core.WithWait(time.Second)))
	})
}

// A short lease that a silent Redis ends before its first renewal is given up is not told as one that nobody has renewed.
func TestAShortLeaseTellsThatRedisWasSilent(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	locks := newLocks(t, core.Redis(server.Client()))
	lease := acquire(t, locks, "k", core.WithTTL(time.Second))
	server.Pause()
	<-lease.Context().Done()
	wantErr(t, context.Cause(lease.Context()), core.ErrLost, core.ErrUnavailable)
	if losses := locks.Losses(); len(losses) != 1 || losses[0].Reason != "unavailable" {
		t.Errorf("told as %+v", losses)
	}
	server.Resume()
}

// A writer whose question about replicas fails lets others of its process go first. Its place in Redis' line does not keep them out then.
func TestWhoFailsForItsReplicasKeepsNobodyOut(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	var fails atomic.Bool
	holder := newLocks(t, core.Redis(server.Client()))
	locks := newLocks(t, bent{core.Redis(server.Client()), func(call string, h driver.Hold) error {
		if call == "acquire" && h.Replicas > 0 && fails.Load() {
			return core.ErrUnavailable
		}
		return nil
	}}, core.WithWait(20*time.Second))
	held := acquire(t, holder, "k")
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	callers.Go(func() {
		_, err := locks.Acquire(ctx, "k", core.WithReplicas(1, 10*time.Millisecond))
		wantErr(t, err, context.Canceled)
	})
	eventually(t, 10*time.Second, "the writer is in line", func() bool {
		info, err := holder.Inspect(t.Context(), "k")
		return err == nil && info.Waiters == 1
	})
	served := make(chan struct{})
	callers.Go(func() {
		release(t, acquire(t, locks, "k", core.WithShared()))
		close(served)
	})
	eventually(t, 10*time.Second, "the reader waits", func() bool {
		waiting := locks.Waiting()
		return len(waiting) == 1 && waiting[0].Count == 2
	})
	fails.Store(true)
	release(t, held)
	select {
	case <-served:
	case <-time.After(900 * time.Millisecond): // a place counts for a second
		t.Error("the reader waits beside a free key")
	}
	cancel()
	callers.Wait()
}

// A writer whose replicas do not answer goes to the end of the line, and then gives up. Whoever is first by that asks for the key.
func TestWhoIsLetPassIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, bent{core.Local(), func(call string, h driver.Hold) error {
			if call == "acquire" && h.Replicas > 0 {
				time.Sleep(300 * time.Millisecond)
				return core.ErrUnavailable
			}
			return nil
		}})
		go func() {
			_, _ = locks.Acquire(t.Context(), "k", core.WithReplicas(1, 300*time.Millisecond), core.WithWait(800*time.Millisecond))
		}()
		time.Sleep(350 * time.Millisecond)
		began := time.Now()
		release(t, acquire(t, locks, "k", core.WithWait(time.Hour)))
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the key was free, and it took %v", took)
		}
	})
}
