package core_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/internal/testutil/tracetest"
)

func transfer(t testing.TB, lease *core.Lease) (token string) {
	t.Helper()
	token, err := lease.Transfer(context.Background(), time.Minute)
	must(t, err)
	return token
}

func resume(t testing.TB, locks *core.Locks, token string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := locks.Resume(context.Background(), token, opts...)
	must(t, err)
	return lease
}

func wantTransferErr(t testing.TB, lease *core.Lease, target error) {
	t.Helper()
	token, err := lease.Transfer(context.Background(), time.Minute)
	wantErr(t, err, target)
	if token != "" {
		t.Error("Transfer returned a token with its error")
	}
}

func wantResumeErr(t testing.TB, locks *core.Locks, token string, target error) {
	t.Helper()
	_, err := locks.Resume(context.Background(), token)
	wantErr(t, err, target)
}

func wantKeyHeld(t testing.TB, locks *core.Locks, key string) {
	t.Helper()
	_, err := locks.Acquire(context.Background(), key)
	wantErr(t, err, core.ErrNotAcquired)
}

// onTransferBackends runs test on each backend that can transfer a lock. Each call of newProcess
// returns an engine with a client of its own.
func onTransferBackends(t *testing.T, test func(t *testing.T, newProcess func() *core.Locks)) {
	run := func(t *testing.T, newBackend func() core.Backend) {
		test(t, func() *core.Locks { return newLocks(t, newBackend(), core.WithPrefix("shop:")) })
	}
	t.Run("local", func(t *testing.T) {
		local := core.Local()
		run(t, func() core.Backend { return local })
	})
	t.Run("redis", func(t *testing.T) {
		server := redistest.Start(t)
		run(t, func() core.Backend { return core.Redis(server.Client()) })
	})
	t.Run("cluster", func(t *testing.T) {
		cluster := redistest.StartCluster(t, 3, 0)
		run(t, func() core.Backend { return core.Redis(cluster.Client()) })
	})
	t.Run("fallback", func(t *testing.T) {
		server := redistest.Start(t)
		run(t, func() core.Backend { return fallback.Wrap(core.Redis(server.Client())) })
	})
}

func TestTransfer_OnEveryBackend(t *testing.T) {
	onTransferBackends(t, func(t *testing.T, newProcess func() *core.Locks) {
		for name, test := range map[string]func(*testing.T, *core.Locks, *core.Locks){
			"RequestToWorker":   transferRequestToWorker,
			"ConcurrentResumes": transferConcurrentResumes,
			"ChainAndComplete":  transferChainAndComplete,
			"Shared":            transferShared,
			"Expiry":            transferExpiry,
		} {
			t.Run(name, func(t *testing.T) { test(t, newProcess(), newProcess()) })
		}
	})
}

func transferRequestToWorker(t *testing.T, web, worker *core.Locks) {
	key := "order 42 {%\xff\n"
	lease := acquire(t, web, key, core.WithLabel("web-1"), core.WithFingerprint("pay"))
	token := transfer(t, lease)
	if lease.Context().Err() != nil || lease.Remaining() != 0 || len(web.Leases()) != 0 {
		t.Errorf("after Transfer: context %v, %v left, leases %v", lease.Context().Err(), lease.Remaining(), web.Leases())
	}
	wantTransferErr(t, lease, core.ErrNotHeld)
	wantErr(t, lease.Extend(t.Context(), time.Minute), core.ErrNotHeld)
	_, err := web.Acquire(lease.Context(), key)
	wantErr(t, err, core.ErrNotAcquired)

	wantErr(t, lease.Release(t.Context()), core.ErrNotHeld)
	wantErr(t, context.Cause(lease.Context()), core.ErrReleased)
	must(t, web.Close(t.Context()))

	info, err := worker.Inspect(t.Context(), key)
	must(t, err)
	if len(info.Holders) != 1 || !info.Holders[0].Transferred || info.Holders[0].Label != "web-1" ||
		info.Holders[0].Remaining <= core.DefaultTTL {
		t.Errorf("Inspect returned %+v, want one transferred holder, web-1, with more than the default TTL left", info)
	}

	resumed := resume(t, worker, token, core.WithTTL(10*time.Second), core.WithShared(), core.WithFingerprint("other"))
	if resumed.Key() != key || resumed.Kind() != core.Exclusive || resumed.Fence() != lease.Fence()+1 ||
		resumed.Remaining() > 10*time.Second {
		t.Errorf("the worker holds %+v, want %q exclusively, for at most 10 s, with the fence %d", worker.Leases(), key, lease.Fence()+1)
	}
	var busy *core.NotAcquiredError
	if _, err := worker.Acquire(t.Context(), key); !errors.As(err, &busy) || busy.Fingerprint != "pay" {
		t.Errorf("Acquire returned %v, %+v, want a refusal with the fingerprint pay", err, busy)
	}

	// Resume is not reentrant.
	_, err = worker.Resume(resumed.Context(), token)
	wantErr(t, err, core.ErrLost)
	must(t, resumed.Extend(t.Context(), time.Minute))
	release(t, resumed)

	wantResumeErr(t, worker, token, core.ErrLost)
	next := acquire(t, worker, key)
	if next.Fence() <= resumed.Fence() {
		t.Errorf("the next holder's fence is %d, want more than the worker's %d", next.Fence(), resumed.Fence())
	}
	release(t, next)
}

func transferConcurrentResumes(t *testing.T, web, worker *core.Locks) {
	for round := range 20 {
		token := transfer(t, acquire(t, web, "contended"))
		winners := make(chan *core.Lease, 8)
		var all sync.WaitGroup
		for i := range cap(winners) {
			all.Go(func() {
				lease, err := []*core.Locks{web, worker}[i%2].Resume(t.Context(), token)
				if err == nil {
					winners <- lease
				} else if !errors.Is(err, core.ErrLost) {
					t.Errorf("Resume returned %v, want a lease or ErrLost", err)
				}
			})
		}
		all.Wait()
		if len(winners) != 1 {
			t.Fatalf("round %d has %d winners", round, len(winners))
		}

		// The losers leave nothing behind, so the next round gets the key at once.
		wantKeyHeld(t, web, "contended")
		release(t, <-winners)
	}
	if losses := append(web.Losses(), worker.Losses()...); len(losses) > 0 {
		t.Errorf("Losses returned %+v, want none", losses)
	}
}

func transferChainAndComplete(t *testing.T, web, worker *core.Locks) {
	first := acquire(t, web, "chain")
	second := resume(t, worker, transfer(t, first))
	third := resume(t, web, transfer(t, second))
	if third.Fence() != first.Fence()+2 {
		t.Errorf("fence %d, two transfers after %d", third.Fence(), first.Fence())
	}

	must(t, third.Complete(t.Context(), []byte("paid"), time.Minute))
	var busy *core.NotAcquiredError
	if _, err := worker.Acquire(t.Context(), "chain"); !errors.As(err, &busy) || string(busy.Result) != "paid" {
		t.Errorf("Acquire returned %v, %+v, want a refusal with the result paid", err, busy)
	}
}

func transferShared(t *testing.T, web, worker *core.Locks) {
	reader, other := acquire(t, web, "shared", core.WithShared()), acquire(t, worker, "shared", core.WithShared())
	resumed := resume(t, worker, transfer(t, reader))
	if resumed.Kind() != core.Shared || resumed.Fence() != reader.Fence() {
		t.Errorf("resumed as %v with fence %d after %d", resumed.Kind(), resumed.Fence(), reader.Fence())
	}
	release(t, other)
	wantKeyHeld(t, web, "shared")
	release(t, resumed)
	release(t, acquire(t, web, "shared"))
}

func transferExpiry(t *testing.T, web, worker *core.Locks) {
	token, err := acquire(t, web, "expires").Transfer(t.Context(), 50*time.Millisecond)
	must(t, err)
	next := acquire(t, web, "expires", core.WithWait(20*time.Second))
	wantResumeErr(t, worker, token, core.ErrLost)
	release(t, next)
}

func TestResume_RenewsAndWakesWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		lease := acquire(t, locks, "k", core.WithMaxHold(time.Second))
		waiter := make(chan *core.Lease, 1)
		go func() { waiter <- acquire(t, locks, "k", core.WithWait(core.Forever)) }()
		synctest.Wait()

		resumed := resume(t, locks, transfer(t, lease), core.WithTTL(time.Second))
		time.Sleep(time.Hour)
		if len(waiter) > 0 || resumed.Context().Err() != nil || lease.Context().Err() != nil {
			t.Fatalf("%d waiters passed; contexts: %v, %v", len(waiter), resumed.Context().Err(), lease.Context().Err())
		}
		release(t, resumed)
		release(t, <-waiter)
	})
}

// The fence counter is ahead of the clock, and the worker dies before it renews or releases.
func TestResume_SavesItsFence(t *testing.T) {
	rdb := redistest.Start(t).Client()
	must(t, rdb.Set(t.Context(), "latchkit~fence", time.Now().Add(time.Hour).UnixMicro(), time.Hour).Err())
	locks := newLocks(t, core.Redis(rdb))

	resumed := resume(t, locks, transfer(t, acquire(t, locks, "k")))
	must(t, rdb.Del(t.Context(), "k").Err())
	next := acquire(t, newLocks(t, core.Redis(rdb)), "k")
	if next.Fence() <= resumed.Fence() {
		t.Errorf("the next holder's fence is %d, want more than the worker's %d", next.Fence(), resumed.Fence())
	}
	wantErr(t, resumed.Release(t.Context()), core.ErrLost)
	release(t, next)
}

func TestTransfer_Refusals(t *testing.T) {
	local := core.Local()
	locks := newLocks(t, local)
	refused := func(lease *core.Lease) {
		t.Helper()
		wantTransferErr(t, lease, core.ErrInvalidOption)
		must(t, lease.Extend(t.Context(), time.Minute))
	}

	for _, lease := range []*core.Lease{
		acquire(t, locks, "permit", core.WithLimit(2)),
		acquire(t, locks, strings.Repeat("k", 16<<10)),
		acquire(t, newLocks(t, core.Timestamp(redistest.Start(t).Client())), "timestamp"),
	} {
		refused(lease)
		release(t, lease)
	}

	outer := acquire(t, locks, "k")
	inner, err := locks.Acquire(outer.Context(), "k")
	must(t, err)
	refused(inner)
	refused(outer)
	release(t, inner)

	secret := []byte("0123456789abcdef")
	exported, err := outer.Export(secret, time.Minute)
	must(t, err)
	joined, err := newLocks(t, local).Acquire(core.ContextWithOwner(t.Context(), secret, exported), "k")
	must(t, err)
	refused(joined)
	release(t, joined)

	for _, ttl := range []time.Duration{0, core.MinTTL - 1, core.MaxTTL + 1} {
		_, err := outer.Transfer(t.Context(), ttl)
		wantErr(t, err, core.ErrInvalidOption)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = outer.Transfer(ended, time.Minute)
	wantErr(t, err, context.Canceled)
	release(t, resume(t, locks, transfer(t, outer)))

	wantTransferErr(t, nil, core.ErrNotHeld)
	_, err = core.Once(t.Context(), locks, "once", time.Minute, func(ctx context.Context) (bool, error) {
		lease, _ := core.FromContext(ctx)
		refused(lease)
		return true, nil
	})
	must(t, err)
}

func TestTransfer_RedLock(t *testing.T) {
	var nodes []redis.UniversalClient
	for _, server := range redistest.StartN(t, 3) {
		nodes = append(nodes, server.Client())
	}
	locks := newLocks(t, core.RedLock(nodes))
	lease := acquire(t, locks, "k", core.WithWait(20*time.Second))
	wantTransferErr(t, lease, core.ErrInvalidOption)
	release(t, lease)
	wantResumeErr(t, locks, transfer(t, acquire(t, newLocks(t, core.Local()), "k")), core.ErrInvalidOption)
}

func TestTransfer_UnderDo(t *testing.T) {
	locks := newLocks(t, core.Local())
	var token string
	must(t, core.Do(t.Context(), locks, "k", func(ctx context.Context) error {
		lease, _ := core.FromContext(ctx)
		token = transfer(t, lease)
		return ctx.Err()
	}))
	release(t, resume(t, locks, token))
}

func TestTransfer_LostLease(t *testing.T) {
	local := core.Local()
	lease := acquire(t, newLocks(t, local), "k")
	must(t, newLocks(t, local).ForceRelease(t.Context(), "k"))
	wantTransferErr(t, lease, core.ErrLost)
	wantErr(t, context.Cause(lease.Context()), core.ErrLost)
}

// Something happens while the parked hold is on its way to the backend.
func TestTransfer_Interrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, localWithLatency(time.Second))
		during := func(event func(*core.Lease, context.CancelFunc)) (*core.Lease, string, error) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			lease := acquire(t, locks, "k")
			time.AfterFunc(time.Millisecond, func() { event(lease, cancel) })
			token, err := lease.Transfer(ctx, time.Hour)
			time.Sleep(5 * time.Second)
			return lease, token, err
		}

		_, token, err := during(func(_ *core.Lease, cancel context.CancelFunc) { cancel() })
		must(t, err)
		release(t, resume(t, locks, token))

		_, _, err = during(func(lease *core.Lease, _ context.CancelFunc) { release(t, lease) })
		wantErr(t, err, core.ErrNotHeld)

		_, token, err = during(func(lease *core.Lease, _ context.CancelFunc) { wantTransferErr(t, lease, core.ErrNotHeld) })
		must(t, err)
		release(t, resume(t, locks, token))

		inner := make(chan *core.Lease, 1)
		outer, _, err := during(func(lease *core.Lease, _ context.CancelFunc) {
			reentrant, _ := locks.Acquire(lease.Context(), "k")
			inner <- reentrant
		})
		wantErr(t, err, core.ErrInvalidOption)
		release(t, <-inner)
		release(t, outer)
		release(t, acquire(t, locks, "k"))
	})
}

// A worker that gives up before it has released the parked hold leaves the token usable.
func TestResume_ContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, localWithLatency(time.Second))
		token := transfer(t, acquire(t, locks, "k"))

		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		began := time.Now()
		_, err := locks.Resume(ctx, token)
		wantErr(t, err, context.DeadlineExceeded)
		if took := time.Since(began); took != time.Millisecond {
			t.Errorf("Resume returned after %v", took)
		}

		time.Sleep(5 * time.Second)
		release(t, resume(t, locks, token))
		release(t, acquire(t, locks, "k"))
	})
}

// degradingBackend reports each hold as degraded, like a custom fallback.
type degradingBackend struct{ core.Backend }

func (b degradingBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := b.Backend.Acquire(ctx, h)
	grant.Degraded = "open"
	return grant, err
}

func TestResume_DegradedGrant(t *testing.T) {
	local := core.Local()
	healthy, degraded := newLocks(t, local), newLocks(t, degradingBackend{local})
	token := transfer(t, acquire(t, healthy, "k"))
	wantResumeErr(t, degraded, token, core.ErrUnavailable)
	release(t, resume(t, healthy, token))

	lease := acquire(t, degraded, "other")
	wantTransferErr(t, lease, core.ErrUnavailable)
	release(t, lease)
}

func TestTransfer_FallbackInOutage(t *testing.T) {
	server := redistest.Start(t)
	locks := newLocks(t, fallback.Wrap(core.Redis(server.Client()), fallback.WithLogger(slog.New(slog.DiscardHandler))))
	resumed := resume(t, locks, transfer(t, acquire(t, locks, "resumed")))
	token := transfer(t, acquire(t, locks, "parked"))

	server.Kill()
	degraded := acquire(t, locks, "degraded", core.WithWait(20*time.Second))
	wantTransferErr(t, degraded, core.ErrUnavailable)
	wantTransferErr(t, resumed, core.ErrUnavailable)
	wantResumeErr(t, locks, token, core.ErrUnavailable)
	release(t, degraded)

	// Like any other lease, a resumed one is written back to a server that has lost it.
	server.RestartEmpty()
	testwait.Until(t, "the breaker closes", func() bool { return locks.Breakers()[0].State == "closed" })
	wantKeyHeld(t, newLocks(t, core.Redis(server.Client())), "resumed")
	release(t, resumed)
}

// eventLog is a Tracer that writes the events which carry errors or leases.
type eventLog struct {
	tracetest.Note
	out *logtest.Buffer
}

func (l eventLog) AcquireEnd(_ context.Context, e core.AcquireEnd) any {
	fmt.Fprintf(l.out, "acquire %q, fence %d: %v\n", e.Key, e.Lease.Fence(), e.Err)
	return nil
}

func (l eventLog) HoldEnd(e core.HoldEnd) { fmt.Fprintf(l.out, "end: %v\n", e.Cause) }

func (l eventLog) ReleaseEnd(_ context.Context, e core.ReleaseEnd) {
	fmt.Fprintf(l.out, "release: %v\n", e.Err)
}

func TestTransfer_Traced(t *testing.T) {
	events := new(logtest.Buffer)
	locks := newLocks(t, core.Local(), core.WithTracer(eventLog{out: events}))
	lease := acquire(t, locks, "k")
	token := transfer(t, lease)
	wantErr(t, lease.Release(t.Context()), core.ErrNotHeld)
	release(t, resume(t, locks, token))

	const oneHold = "acquire \"k\", fence %d: <nil>\nend: latchkit: lease released\nrelease: <nil>\n"
	if want := fmt.Sprintf(oneHold+oneHold, lease.Fence(), lease.Fence()+1); events.String() != want {
		t.Errorf("the events are:\n%s\nwant:\n%s", events, want)
	}
}

func TestResume_BadTokens(t *testing.T) {
	rdb := redistest.Start(t).Client()
	output := logtest.Capture(t)
	locks := newLocks(t, core.Redis(rdb), core.WithPrefix("shop:"), core.WithTracer(eventLog{out: output}))
	lease := acquire(t, locks, "order:42")
	token := transfer(t, lease)
	foreign := transfer(t, acquire(t, newLocks(t, core.Redis(rdb), core.WithPrefix("blog:")), "order:42"))

	contents := func() map[string]string {
		all := map[string]string{}
		for _, key := range rdb.Keys(t.Context(), "*").Val() {
			all[key] = rdb.Dump(t.Context(), key).Val()
		}
		return all
	}
	before := fmt.Sprint(contents())
	edit := func(old, replacement string) string {
		text, err := base64.RawURLEncoding.DecodeString(token)
		must(t, err)
		return base64.RawURLEncoding.EncodeToString([]byte(strings.Replace(string(text), old, replacement, 1)))
	}
	forgedFence := edit(strconv.FormatInt(lease.Fence(), 10), strconv.FormatInt(lease.Fence()+1e12, 10))

	for bad, target := range map[string]error{
		"":                                 core.ErrInvalidOption,
		"not a token":                      core.ErrInvalidOption,
		token[:len(token)/2]:               core.ErrInvalidOption,
		token + "\n":                       core.ErrInvalidOption,
		token + strings.Repeat("A", 1<<20): core.ErrInvalidOption,
		foreign:                            core.ErrInvalidOption,
		edit("order:42", ""):               core.ErrInvalidOption,
		edit(" 0 ", " 2 "):                 core.ErrInvalidOption, // a permit
		edit(" 0 ", " 1 "):                 core.ErrLost,          // a reader
		edit("order:42", "order:43"):       core.ErrLost,
		forgedFence:                        core.ErrLost,
	} {
		_, err := locks.Resume(t.Context(), bad)
		wantErr(t, err, target)
		fmt.Fprintln(output, err)
	}
	for i := range token {
		other := map[bool]string{false: "A", true: "B"}[token[i] == 'A']
		_, err := locks.Resume(t.Context(), token[:i]+other+token[i+1:])
		if !errors.Is(err, core.ErrLost) && !errors.Is(err, core.ErrInvalidOption) {
			t.Fatalf("with character %d changed: %v", i, err)
		}
		fmt.Fprintln(output, err)
	}

	// The first call fails, so the engine rolls the attempt back.
	var failure sync.Once
	flaky := newLocks(t, hookedBackend{core.Redis(rdb), func(string, driver.Hold) (err error) {
		failure.Do(func() { err = core.ErrUnavailable })
		return err
	}}, core.WithPrefix("shop:"))
	wantResumeErr(t, flaky, forgedFence, core.ErrUnavailable)
	must(t, flaky.Close(t.Context()))

	if after := fmt.Sprint(contents()); after != before {
		t.Errorf("Redis had %q, and has %q", before, after)
	}
	if text := output.String(); strings.Contains(text, token[8:24]) || strings.Contains(text, foreign[8:24]) {
		t.Errorf("a token was written out:\n%s", text)
	}
	release(t, resume(t, locks, token))
}

// The waiter was refused with the lease's TTL, and must learn that the parked hold ends sooner.
func TestTransfer_WaiterNoticesShorterTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local := core.Local()
		lease, other := acquire(t, newLocks(t, local), "k"), newLocks(t, local)
		waiter := make(chan *core.Lease)
		go func() { waiter <- acquire(t, other, "k", core.WithWait(core.Forever)) }()
		synctest.Wait()

		const ttl = 100 * time.Millisecond
		_, err := lease.Transfer(t.Context(), ttl)
		must(t, err)
		if took := timeOf(func() { release(t, <-waiter) }); took < ttl || took > 2*ttl {
			t.Errorf("the waiter got the key after %v, want between %v and %v", took, ttl, 2*ttl)
		}
	})
}

// The key is taken between the two backend calls of Transfer.
func TestTransfer_LossFoundAtRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		lease := acquire(t, newLocks(t, lateReplyBackend{store, time.Second}), "k")
		remote := newLocks(t, store)
		time.AfterFunc(time.Millisecond, func() { must(t, remote.ForceRelease(t.Context(), "k")) })

		wantTransferErr(t, lease, core.ErrLost)
		wantErr(t, context.Cause(lease.Context()), core.ErrLost)
	})
}

func TestResume_IsNotReentrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		token := transfer(t, acquire(t, locks, "k"))
		resumed := resume(t, locks, token)
		_, err := locks.Resume(resumed.Context(), token)
		wantErr(t, err, core.ErrLost)
		release(t, resumed)
	})
}

// unfencedBackend is a Backend that issues no fencing tokens.
type unfencedBackend struct{ core.Backend }

func (b unfencedBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	_, err := b.Backend.Acquire(ctx, h)
	return driver.Grant{}, err
}

func TestResume_InventsNoFence(t *testing.T) {
	locks := newLocks(t, unfencedBackend{core.Local()})
	resumed := resume(t, locks, transfer(t, acquire(t, locks, "k")))
	if resumed.Fence() != 0 {
		t.Errorf("the resumed lease has the fence %d, want 0", resumed.Fence())
	}
	release(t, resumed)
}
