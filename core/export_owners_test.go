package core_test

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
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

var secret = []byte("a secret that both ends know")

func export(t testing.TB, lease *core.Lease) string {
	t.Helper()
	token, err := lease.Export(secret, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// contextWithToken returns the context of an incoming call that carries token.
func contextWithToken(t testing.TB, token string) context.Context {
	return core.ContextWithOwner(t.Context(), secret, token)
}

func isFree(t testing.TB, l core.Locker, key string) bool {
	t.Helper()
	lease, err := l.Acquire(context.Background(), key)
	if err == nil {
		release(t, lease)
	} else if !errors.Is(err, core.ErrNotAcquired) {
		t.Fatalf("Acquire returned %v, want a lease or ErrNotAcquired", err)
	}
	return err == nil
}

func TestExport_JoinsAcrossProcesses(t *testing.T) {
	onLocalAndRedis(t, func(t *testing.T, b core.Backend) {
		caller, callee, third, contender := newLocks(t, b), newLocks(t, b), newLocks(t, b), newLocks(t, b)
		for name, first := range map[string]string{"the inner first": "inner", "the outer first": "outer"} {
			outer := acquire(t, caller, "order:42")
			ctx := contextWithToken(t, export(t, outer))
			inner, err := callee.Acquire(ctx, "order:42", core.WithWait(10*time.Second))
			if err != nil {
				t.Fatalf("%s: the callee's Acquire returned %v, want it to join", name, err)
			}
			if inner.Fence() != outer.Fence() || inner.Owner() == outer.Owner() {
				t.Errorf("%s: the callee has the fence %d, want the caller's %d and an owner token of its own", name, inner.Fence(), outer.Fence())
			}
			// A third process joins too, through a lease or through the token alone.
			for _, tokens := range [][]string{core.ExportOwners(inner.Context(), secret, time.Minute),
				core.ExportOwners(ctx, secret, time.Minute)} {
				if len(tokens) != 1 {
					t.Fatalf("%s: ExportOwners returned %d tokens, want 1", name, len(tokens))
				}
				innermost, err := third.Acquire(contextWithToken(t, tokens[0]), "order:42")
				if err != nil || innermost.Fence() != outer.Fence() {
					t.Fatalf("%s: the third process got the fence %d and %v, want the caller's fence %d", name, innermost.Fence(), err, outer.Fence())
				}
				info, err := contender.Inspect(t.Context(), "order:42")
				if err != nil || len(info.Holders) != 3 {
					t.Errorf("%s: Inspect returned %+v, %v, want 3 holders", name, info, err)
				}
				release(t, innermost)
			}
			if isFree(t, contender, "order:42") || isFree(t, callee, "order:42") {
				t.Errorf("%s: free while two hold it", name)
			}
			leases := []*core.Lease{inner, outer}
			if first == "outer" {
				leases = []*core.Lease{outer, inner}
			}
			release(t, leases[0])
			if isFree(t, contender, "order:42") {
				t.Errorf("%s: free while one holds it", name)
			}
			waiting := make(chan *core.Lease)
			go func() {
				lease, err := callee.Acquire(context.Background(), "order:42", core.WithWait(time.Minute))
				if err != nil {
					t.Errorf("%s: the waiter's Acquire returned %v, want a lease", name, err)
				}
				waiting <- lease
			}()
			awaitQueued(t, contender, "order:42")

			// The last release sends a wake-up, so that the waiter does not depend on its poll.
			var wakeups atomic.Int32
			stop := b.Watch(driver.Key{Name: "order:42"}, func(string) { wakeups.Add(1) })
			testwait.Until(t, "the watch has begun", func() bool { return wakeups.Swap(0) > 0 })
			release(t, leases[1])
			testwait.Until(t, "a wake-up", func() bool { return wakeups.Load() > 0 })
			stop()

			release(t, <-waiting)
			if _, err := callee.Acquire(ctx, "order:42"); !errors.Is(err, core.ErrLost) {
				t.Errorf("%s: under a hold that has ended: %v", name, err)
			}
			if !isFree(t, contender, "order:42") {
				t.Errorf("%s: held by nobody, and not free", name)
			}
		}
	})
}

// On Redis too, the exporter and the joiner each have their own deadline.
func TestExport_DeadHolderExpiresOnRedis(t *testing.T) {
	t.Parallel() // it mostly waits
	b := core.Redis(redistest.Start(t).Client())
	caller, callee, contender := newLocks(t, b), newLocks(t, b), newLocks(t, b)
	dies := []core.Option{core.WithTTL(3 * time.Second), core.WithoutRenewal()}

	deadCaller := acquire(t, caller, "caller dies", dies...)
	liveCallee, err := callee.Acquire(contextWithToken(t, export(t, deadCaller)), "caller dies")
	must(t, err)
	liveCaller := acquire(t, caller, "callee dies")
	_, err = callee.Acquire(contextWithToken(t, export(t, liveCaller)), "callee dies", dies...)
	must(t, err)

	for _, survivor := range []*core.Lease{liveCallee, liveCaller} {
		testwait.Until(t, "the dead holder has expired", func() bool {
			info, err := contender.Inspect(t.Context(), survivor.Key())
			return err == nil && len(info.Holders) < 2
		})
		if isFree(t, contender, survivor.Key()) {
			t.Errorf("%s: the key is free while the survivor holds it", survivor.Key())
		}
		release(t, survivor)
		release(t, acquire(t, contender, survivor.Key()))
	}
}

func TestExport_SurvivorKeepsTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := core.Local()
		caller, callee, contender := newLocks(t, b), newLocks(t, b), newLocks(t, b)
		// The caller dies; the callee renews, and goes on.
		outer := acquire(t, caller, "k", core.WithTTL(200*time.Millisecond), core.WithoutRenewal())
		inner, err := callee.Acquire(contextWithToken(t, export(t, outer)), "k", core.WithTTL(time.Second))
		if err != nil {
			t.Fatal(err)
		}
		<-outer.Context().Done()
		wantErr(t, outer.Release(t.Context()), core.ErrLost)
		for end := time.Now().Add(1500 * time.Millisecond); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			if isFree(t, contender, "k") || inner.Context().Err() != nil {
				t.Fatal("lost while the callee renews it")
			}
		}
		release(t, inner)
		if !isFree(t, contender, "k") {
			t.Error("not free with the last")
		}
		// The callee dies; it delays the key by its own TTL at most.
		outer = acquire(t, caller, "k")
		dead, err := callee.Acquire(contextWithToken(t, export(t, outer)), "k", core.WithTTL(300*time.Millisecond), core.WithoutRenewal())
		if err != nil {
			t.Fatal(err)
		}
		<-dead.Context().Done()
		release(t, outer)
		release(t, acquire(t, contender, "k", core.WithWait(300*time.Millisecond)))
	})
}

func TestExport_LockModes(t *testing.T) {
	onLocalAndRedis(t, func(t *testing.T, b core.Backend) {
		caller, callee, writer := newLocks(t, b), newLocks(t, b), newLocks(t, b)
		// A reader calls another while a writer waits. The second reader must not wait for the writer.
		reader := acquire(t, caller, "k", core.WithShared())
		got := make(chan *core.Lease)
		go func() {
			lease, err := writer.Acquire(context.Background(), "k", core.WithWait(time.Minute))
			if err != nil {
				t.Error(err)
			}
			got <- lease
		}()
		awaitQueued(t, caller, "k")
		ctx := contextWithToken(t, export(t, reader))
		inner, err := callee.Acquire(ctx, "k", core.WithShared())
		if err != nil || inner.Fence() != reader.Fence() {
			t.Fatalf("a reader for a reader: %v", err)
		}
		if _, err := callee.Acquire(ctx, "k"); !errors.Is(err, core.ErrInvalidOption) || !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("a writer for a reader: %v", err)
		}
		release(t, reader)
		release(t, inner)
		lease := <-got
		inner, err = callee.Acquire(contextWithToken(t, export(t, lease)), "k", core.WithShared())
		if err != nil {
			t.Fatalf("a reader for a writer: %v", err)
		}
		release(t, lease)
		if isFree(t, caller, "k") {
			t.Error("free while the callee holds it")
		}
		release(t, inner)
		permit := acquire(t, caller, "permits", core.WithLimit(2))
		if _, err := permit.Export(secret, time.Minute); !errors.Is(err, core.ErrInvalidOption) {
			t.Errorf("export of a permit: %v", err)
		}
		release(t, permit)
	})
}

// These backends cannot share a hold. The caller gets the error, not the service that it calls.
func TestExport_UnsupportedBackends(t *testing.T) {
	servers := redistest.StartN(t, 3)
	nodes := []redis.UniversalClient{servers[0].Client(), servers[1].Client(), servers[2].Client()}
	for _, b := range []core.Backend{core.Timestamp(nodes[0]), core.RedLock(nodes)} {
		lease := acquire(t, newLocks(t, b), b.Name())
		_, err := lease.Export(secret, time.Minute)
		wantErr(t, err, core.ErrInvalidOption)
		release(t, lease)
	}
}

func TestToken_ForgeriesAreIgnored(t *testing.T) {
	b := core.Local()
	caller, callee := newLocks(t, b), newLocks(t, b)
	lease := acquire(t, caller, "k")
	token := export(t, lease)
	refused := func(name string, ctx context.Context) {
		t.Helper()
		if _, err := callee.Acquire(ctx, "k"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("%s: Acquire returned %v, want ErrNotAcquired", name, err)
		}
	}
	before := core.OwnerTokens()
	forgeries := map[string]string{"empty": "", "cut": token[:len(token)-1], "longer": token + "A", "noise": "not a token",
		"of dots": strings.Repeat(".", 200)}
	for i := range len(token) {
		if i%7 == 0 {
			other := byte('A')
			if token[i] == other {
				other = 'B'
			}
			forgeries["changed at "+token[:i]] = token[:i] + string(other) + token[i+1:]
		}
	}
	for name, forged := range forgeries {
		refused(name, contextWithToken(t, forged))
	}
	refused("another secret", core.ContextWithOwner(t.Context(), []byte("another secret of length"), token))
	refused("no secret", core.ContextWithOwner(t.Context(), nil, token))
	if got := core.OwnerTokens().Forged - before.Forged; got != int64(len(forgeries)+2) {
		t.Errorf("%d forgeries counted, want %d", got, len(forgeries)+2)
	}
	short, err := lease.Export(secret, time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Millisecond)
	refused("expired", contextWithToken(t, short))
	other := acquire(t, callee, "other")
	refused("for another key", contextWithToken(t, export(t, other)))
	got := core.OwnerTokens()
	if got.Expired != before.Expired+1 || got.Foreign != before.Foreign+1 {
		t.Errorf("OwnerTokens returned %+v after %+v, want one more Expired and one more Foreign", got, before)
	}
	for _, bad := range []struct {
		secret []byte
		ttl    time.Duration
	}{{secret[:15], time.Minute}, {secret, 0}, {secret, -1}, {secret, 25 * time.Hour}} {
		if _, err := lease.Export(bad.secret, bad.ttl); !errors.Is(err, core.ErrInvalidOption) {
			t.Errorf("export with %d bytes for %v: %v", len(bad.secret), bad.ttl, err)
		}
	}
	release(t, lease)
	release(t, other)
	if _, err := lease.Export(secret, time.Minute); !errors.Is(err, core.ErrNotHeld) {
		t.Errorf("export after release: %v", err)
	}
}

func TestToken_RevealsNeitherKeyNorOwner(t *testing.T) {
	lease := acquire(t, newLocks(t, core.Local()), "order:42")
	defer lease.Release(t.Context())
	token := export(t, lease)
	raw, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil {
		t.Fatal(err)
	}
	owner, _ := hex.DecodeString(lease.Owner())
	for _, secret := range []string{"order", lease.Owner(), string(owner)} {
		if strings.Contains(string(raw), secret) {
			t.Errorf("a token says %q", raw)
		}
	}
	if token == export(t, lease) {
		t.Error("two tokens are the same, which reveals that they are for the same lock")
	}
}

// A token expires 5 s after the lease's deadline. A call that arrived in time goes on.
func TestToken_ExpiresWithTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := core.Local()
		caller, callee := newLocks(t, b), newLocks(t, b)
		lease := acquire(t, caller, "k", core.WithTTL(10*time.Second))
		defer lease.Release(t.Context())
		left := lease.Remaining()
		token := core.ExportOwners(lease.Context(), secret, time.Hour)[0]
		expired := func() bool {
			before := core.OwnerTokens().Expired
			contextWithToken(t, token)
			return core.OwnerTokens().Expired > before
		}
		time.Sleep(left + 4900*time.Millisecond)
		ctx := contextWithToken(t, token)
		if expired() {
			t.Error("a clock that is 4.9 s ahead finds it expired")
		}
		time.Sleep(time.Minute)
		if !expired() {
			t.Error("it has outlived the lease")
		}
		inner, err := callee.Acquire(ctx, "k")
		if err != nil {
			t.Fatalf("in a call that came in time: %v", err)
		}
		release(t, inner)
		next := contextWithToken(t, core.ExportOwners(ctx, secret, time.Hour)[0])
		if inner, err = callee.Acquire(next, "k"); err != nil {
			t.Fatalf("in a call that it makes: %v", err)
		}
		release(t, inner)
	})
}

func TestToken_ForwardedHasItsOwnExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := acquire(t, newLocks(t, core.Local()), "k", core.WithTTL(time.Hour))
		defer lease.Release(t.Context())
		ctx := contextWithToken(t, export(t, lease))
		token := core.ExportOwners(ctx, secret, time.Second)[0]
		time.Sleep(2 * time.Second)
		if contextWithToken(t, token) != t.Context() {
			t.Error("it is good for longer")
		}
	})
}

func FuzzOwnerToken(f *testing.F) {
	locks := newLocks(f, core.Local())
	lease := acquire(f, locks, "k")
	f.Cleanup(func() { release(f, lease) })
	// One for each process of the fuzzer, so that what is genuine in another is forged here.
	secret := make([]byte, 32)
	rand.Read(secret)
	genuine, err := lease.Export(secret, time.Hour)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(genuine)
	f.Add("")
	f.Add(genuine[1:])
	f.Add(genuine + "=")
	f.Add(genuine[:80] + "\r\n" + genuine[80:])
	f.Add(strings.Repeat("A", 200))
	f.Fuzz(func(t *testing.T, token string) {
		ctx := core.ContextWithOwner(t.Context(), secret, token)
		if accepted := ctx != t.Context(); accepted != (token == genuine) {
			t.Errorf("ContextWithOwner accepted %q: %v, want only the genuine token accepted", token, accepted)
		}
	})
}

// The backend has lost a hold. Leases that joined it end before the next holder in their process
// starts, and a holder ends before a lease that joins the next hold starts.
func TestExport_LossCancelsBeforeTheNextHolder(t *testing.T) {
	onLocalAndRedis(t, func(t *testing.T, b core.Backend) {
		caller, callee := newLocks(t, b), newLocks(t, b)
		join := func() (outer, joined *core.Lease) {
			outer = acquire(t, caller, "order:42")
			joined, err := callee.Acquire(contextWithToken(t, export(t, outer)), "order:42")
			must(t, err)
			return outer, joined
		}
		_, joined := join()
		must(t, caller.ForceRelease(t.Context(), "order:42"))
		next := acquire(t, callee, "order:42")
		wantErr(t, context.Cause(joined.Context()), core.ErrLost)
		must(t, caller.ForceRelease(t.Context(), "order:42"))
		outer, joined := join()
		wantErr(t, context.Cause(next.Context()), core.ErrLost)
		release(t, joined)
		release(t, outer)
	})
}
