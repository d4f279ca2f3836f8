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

// Without a fallback, waiters outlast an outage that is longer than one backend call, even if they
// arrive during it.
func TestOutage_WaitersOutlastIt(t *testing.T) {
	t.Parallel()
	for name, outage := range map[string]struct{ begin, end func(*redistest.Server) }{
		"dead":    {(*redistest.Server).Kill, (*redistest.Server).Restart},
		"hanging": {(*redistest.Server).Pause, (*redistest.Server).Resume},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redistest.RetryIfStarved(t, func(t testing.TB) {
				server := redistest.Start(t)
				first := newLocks(t, core.Redis(server.Client()))
				holder := acquire(t, first, "order:42")
				var served atomic.Int32
				var callers sync.WaitGroup
				startWaiters := func() { // fifteen, in three processes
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
				startWaiters()
				eventually(t, 10*time.Second, "they wait", func() bool {
					info, err := first.Inspect(t.Context(), "order:42")
					return err == nil && info.Waiters == 3
				})
				outage.begin(server)
				startWaiters()
				time.Sleep(driver.TripLimit + 500*time.Millisecond)
				if n := served.Load(); n > 0 {
					redistest.Strict(t).Errorf("%d acquired during the outage", n)
				}
				outage.end(server)
				back := time.Now()
				_ = holder.Release(t.Context()) // a restarted server has lost it
				callers.Wait()
				if took := time.Since(back); served.Load() != 30 || took > 10*time.Second {
					t.Errorf("%d of 30 were served, the last of them %v after Redis was back", served.Load(), took)
				}
			})
		})
	}
}

// The key is free and Redis does not reply. The error must not claim that the key is held.
func TestOutage_SilenceIsNotBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			time.Sleep(driver.TripLimit)
			return core.ErrUnavailable
		}})
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				_, err := locks.Acquire(context.Background(), "order:42", core.WithWait(time.Second))
				if !errors.Is(err, core.ErrUnavailable) || errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("Acquire with a wait returned %v, want ErrUnavailable and not ErrNotAcquired", err)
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

// repeatingBackend marks every grant as Repeated, so an earlier request may still arrive.
type repeatingBackend struct{ hookedBackend }

func (b repeatingBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := b.hookedBackend.Acquire(ctx, h)
	grant.Repeated = true
	return grant, err
}

// The earlier request arrives after the lease has ended.
func TestRepeatedAcquire_LateRequestIsRolledBack(t *testing.T) {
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
				var request driver.Hold
				var releases atomic.Int32
				locks := newLocks(t, repeatingBackend{hookedBackend{store, func(call string, h driver.Hold) error {
					if call == "acquire" {
						request = h
					} else if call == "release" && releases.Add(1) == 1 {
						return core.ErrUnavailable
					}
					return nil
				}}})
				use(t, locks, store)
				time.Sleep(time.Second)
				_, err := store.Acquire(t.Context(), request)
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

// outage is a backend that can be down. It then still executes acquisitions, but does not reply.
type outage struct {
	hookedBackend
	down atomic.Bool
}

func newOutage(store core.Backend) *outage {
	o := &outage{}
	o.hookedBackend = hookedBackend{store, func(call string, h driver.Hold) error {
		if !o.down.Load() {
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

// The backend is down when the work completes, and the lock has expired when it recovers. Waiters
// must not run the work again.
func TestOutage_LocalWaitersGetResult(t *testing.T) {
	for name, opt := range map[string]core.Option{"in order": core.WithFair(), "unordered": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for i := range 50 {
					store := newOutage(core.Local())
					locks := newLocks(t, store, core.WithTTL(time.Second))
					lease := acquire(t, locks, "order:42", opt)
					results := make(chan error, 2)
					wait := func() {
						_, err := locks.Acquire(t.Context(), "order:42", core.WithWait(time.Minute), opt)
						results <- err
					}
					go wait()
					time.Sleep(200 * time.Millisecond)
					store.down.Store(true)
					wantErr(t, lease.Complete(t.Context(), []byte("paid"), time.Hour), core.ErrUnavailable)
					go wait()
					time.Sleep(3*time.Second + time.Duration(i)*7*time.Millisecond)
					store.down.Store(false)
					for range 2 {
						var busy *core.NotAcquiredError
						if err := <-results; !errors.As(err, &busy) || string(busy.Result) != "paid" {
							t.Fatalf("the waiter got %v, want the result", err)
						}
					}
				}
			})
		})
	}
}

// As above, but the acquisition was repeated and the waiter is in another process.
func TestOutage_RemoteWaiterGetsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := strings.Repeat("paid", 1<<20) // large results are retried slowly
		for i := range 10 {
			store := newOutage(core.Local())
			lease := acquire(t, newLocks(t, repeatingBackend{store.hookedBackend}), "order:42")
			reply := make(chan error, 1)
			go func() {
				_, err := newLocks(t, store.Backend).Acquire(t.Context(), "order:42", core.WithWait(time.Minute))
				reply <- err
			}()
			time.Sleep(10 * time.Millisecond)
			store.down.Store(true)
			wantErr(t, lease.Complete(t.Context(), []byte(large), time.Hour), core.ErrUnavailable)
			time.Sleep(time.Second + time.Duration(i)*100*time.Millisecond)
			store.down.Store(false)
			wantResult(t, <-reply, large)
		}
	})
}

// A result from an outage is stored soon after recovery, even if an abandoned attempt holds the key.
func TestOutage_ResultIsStoredSoonAfter(t *testing.T) {
	for name, c := range map[string]completionInOutage{
		"many rollbacks are pending": {rollbacks: 5000, outage: 10 * time.Second, want: core.ErrUnavailable},
		"the outage is long":         {outage: 2 * time.Minute, want: core.ErrUnavailable},
		"the lease is lost in it":    {work: 6 * time.Second, outage: 10 * time.Second, want: core.ErrLost},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.run) })
	}
}

// completionInOutage is work that ends while the backend is down.
type completionInOutage struct {
	rollbacks    int           // of other keys
	work, outage time.Duration // how long the backend is down before and after Complete
	want         error         // of Complete
}

func (c completionInOutage) run(t *testing.T) {
	store := newOutage(core.Local())
	locks := newLocks(t, store, core.WithTTL(5*time.Second))
	lease := acquire(t, locks, "order:42")
	store.down.Store(true)
	for i := range c.rollbacks {
		go func() { _, _ = locks.Acquire(context.Background(), fmt.Sprint("order:", 100+i)) }()
	}
	time.Sleep(c.work)
	result := []byte("paid")
	wantErr(t, lease.Complete(t.Context(), result, time.Hour), c.want)
	copy(result, "free") // the caller may reuse the slice
	time.Sleep(c.outage)
	_, err := store.Backend.Acquire(t.Context(), driver.Hold{Key: driver.Key{Name: "order:42"}, Owner: driver.NewOwner(), TTL: time.Second})
	must(t, err)
	store.down.Store(false)
	time.Sleep(2 * time.Second)
	for _, locks := range []*core.Locks{locks, newLocks(t, store)} {
		_, err = locks.Acquire(t.Context(), "order:42")
		wantResult(t, err, "paid")
	}
}

// A process was paused past its TTL, and a duplicate request is granted the key just as the work
// completes.
func TestComplete_LateWithConcurrentDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, hookedBackend{store, func(string, driver.Hold) error {
			time.Sleep(10 * time.Millisecond)
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithTTL(time.Second), core.WithoutRenewal())
		time.Sleep(time.Second)
		reply := make(chan error)
		go func() {
			_, err := locks.Acquire(context.Background(), "order:42")
			reply <- err
		}()
		time.Sleep(5 * time.Millisecond)
		wantErr(t, lease.Complete(t.Context(), []byte("paid"), time.Hour), core.ErrLost)
		wantResult(t, <-reply, "paid")
		time.Sleep(time.Second)
		_, err := newLocks(t, store).Acquire(t.Context(), "order:42")
		wantResult(t, err, "paid")
	})
}

// The server's password was changed, and the client keeps the old one for a while.
func TestComplete_RetriedAfterDenial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var denies atomic.Bool
		store := core.Local()
		locks := newLocks(t, hookedBackend{store, func(call string, _ driver.Hold) error {
			if denies.Load() {
				return core.ErrDenied
			}
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithTTL(5*time.Second))
		denies.Store(true)
		wantErr(t, lease.Complete(t.Context(), []byte("paid"), time.Hour), core.ErrDenied)
		if lost := locks.Losses(); len(lost) != 1 || lost[0].Reason != "denied" {
			t.Errorf("losses: %+v, want one denial", lost)
		}
		time.Sleep(time.Minute)
		denies.Store(false)
		time.Sleep(6 * time.Second)
		_, err := newLocks(t, store).Acquire(t.Context(), "order:42")
		wantResult(t, err, "paid")
	})
}

// A server may never accept a large result in time. Retrying it constantly would starve other
// calls.
func TestComplete_LargeResultBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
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

// The lock was forced and another process is working. Local callers must wait for that process's
// result.
func TestComplete_LateResultYieldsToNewHolder(t *testing.T) {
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

// The cooldown ends during the outage, but the lock's TTL does not.
func TestOutage_ExpiredCooldownFreesKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newOutage(core.Local())
		lease := acquire(t, newLocks(t, store), "order:42", core.WithTTL(time.Hour))
		store.down.Store(true)
		wantErr(t, lease.ReleaseAfter(t.Context(), time.Second), core.ErrUnavailable)
		time.Sleep(5 * time.Second)
		store.down.Store(false)
		release(t, acquire(t, newLocks(t, store), "order:42", core.WithWait(6*time.Second)))
	})
}

// Close waits until a result from the outage is stored, if it has the time.
func TestClose_WaitsForPendingResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newOutage(core.Local())
		locks := newLocks(t, store)
		lease := acquire(t, locks, "order:42")
		store.down.Store(true)
		wantErr(t, lease.Complete(t.Context(), []byte("paid"), time.Hour), core.ErrUnavailable)
		time.AfterFunc(3*time.Second, func() { store.down.Store(false) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		must(t, locks.Close(ctx))
		_, err := newLocks(t, store).Acquire(t.Context(), "order:42")
		wantResult(t, err, "paid")
	})
}

// freeRecorder records whether a release would have freed the key.
type freeRecorder struct {
	*outage
	freed atomic.Bool
}

func (f *freeRecorder) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if after.Keep == 0 {
		f.freed.Store(true)
	}
	return f.outage.Release(ctx, h, after)
}

// Close runs out of time and says so. It leaves the key to expire, because freeing it would let the
// work run again sooner.
func TestClose_ReportsUnstoredCompletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &freeRecorder{outage: newOutage(core.Local())}
		locks := newLocks(t, store)
		lease := acquire(t, locks, "order:42")
		store.down.Store(true)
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

// A caller whose replicas are down does not block callers that need none.
func TestWithReplicas_FailureDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, hookedBackend{core.Local(), func(_ string, h driver.Hold) error {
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

// A short lease expires while its renewal waits for a silent Redis. The loss is attributed to the
// outage.
func TestOutage_ShortLeaseReportsCause(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		server := redistest.Start(t)
		locks := newLocks(t, core.Redis(server.Client()))
		lease := acquire(t, locks, "k", core.WithTTL(time.Second))
		server.Pause()
		<-lease.Context().Done()
		wantErr(t, context.Cause(lease.Context()), core.ErrLost, core.ErrUnavailable)
		if losses := locks.Losses(); len(losses) != 1 || losses[0].Reason != "unavailable" {
			t.Errorf("losses: %+v, want one outage", losses)
		}
		server.Resume()
	})
}

// A writer that fails for lack of replicas lets local readers go first. Its ticket in Redis does
// not block them.
func TestWithReplicas_FailedWriterDoesNotBlockReaders(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		server := redistest.Start(t)
		var fails atomic.Bool
		holder := newLocks(t, core.Redis(server.Client()))
		locks := newLocks(t, hookedBackend{core.Redis(server.Client()), func(call string, h driver.Hold) error {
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
		eventually(t, 10*time.Second, "the writer is queued", func() bool {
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
		case <-time.After(900 * time.Millisecond): // a ticket is valid for a second
			t.Error("the reader waits beside a free key")
		}
		cancel()
		callers.Wait()
	})
}

// A writer without replicas moves to the back of the queue and then gives up. The new first waiter
// tries to acquire.
func TestWithReplicas_NextWaiterProceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, h driver.Hold) error {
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
