package redisstore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// storeCall is a call of the store together with its expected outcome.
type storeCall func(t *testing.T, s *redisstore.Store)

// inOnePipeline makes the calls share one pipeline, in order, by holding up the one before it. That
// also works on a busy machine, because the store runs on a fake clock.
func inOnePipeline(t *testing.T, rdb *redis.Client, calls ...storeCall) {
	t.Helper()
	hook := &gatedHook{rdb: rdb, work: make(chan func()), done: make(chan bool)}
	defer close(hook.work)
	go func() {
		for f := range hook.work {
			f()
			hook.done <- true
		}
	}()
	front := offlineClient(t, 4) // room for one pipeline
	front.AddHook(hook)
	synctest.Test(t, func(t *testing.T) {
		hook.gate = make(chan bool)
		store := redisstore.New(front)
		var all sync.WaitGroup
		all.Go(func() { store.Extend(t.Context(), hold(blockerKey)) })
		for _, call := range calls {
			synctest.Wait()
			all.Go(func() { call(t, store) })
		}
		synctest.Wait()
		close(hook.gate)
		all.Wait()
	})
}

// blockerKey is the key of the pipeline that is held up. It never reaches the server.
const blockerKey = "blocker"

// gatedHook waits for the gate, and then lets another client run the commands outside the synctest
// bubble.
type gatedHook struct {
	rdb        *redis.Client
	work       chan func()
	done, gate chan bool
}

func (o *gatedHook) DialHook(next redis.DialHook) redis.DialHook { return next }
func (o *gatedHook) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return o.process(ctx, []redis.Cmder{cmd}) }
}
func (o *gatedHook) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return o.process
}

func (o *gatedHook) process(_ context.Context, cmds []redis.Cmder) (err error) {
	if isDryRun(cmds) {
		return nil
	}
	<-o.gate
	if slices.Contains(cmds[0].Args(), any(blockerKey)) {
		return nil
	}
	o.work <- func() {
		pipe := o.rdb.Pipeline()
		pipe.BatchProcess(context.Background(), cmds...)
		_, err = pipe.Exec(context.Background())
	}
	<-o.done
	return err
}

func acquireCall(h driver.Hold, outcome error) storeCall {
	return func(t *testing.T, s *redisstore.Store) {
		_, err := s.Acquire(t.Context(), h)
		want(t, err, outcome)
	}
}

func extendCall(h driver.Hold, ttl time.Duration, outcome error) storeCall {
	return func(t *testing.T, s *redisstore.Store) {
		h.TTL = ttl
		_, err := s.Extend(t.Context(), h)
		want(t, err, outcome)
	}
}

func releaseCall(h driver.Hold, awaited bool, outcome error) storeCall {
	return func(t *testing.T, s *redisstore.Store) {
		others, err := s.Release(t.Context(), h, driver.After{})
		if want(t, err, outcome); others != awaited {
			t.Errorf("others wait for %s: %v", h.Key, others)
		}
	}
}

// Concurrent callers share commands, and each gets the outcome for its own lock.
func TestBatch_SharesCommands(t *testing.T) {
	t.Parallel()
	ctx, rdb := t.Context(), redistest.Start(t).Client()
	store := open(t, rdb)
	a, b, long, competitor := hold("a"), hold("b"), hold("long"), hold("taken")
	long.TTL, competitor.TTL, competitor.Fingerprint = time.Hour, 2*time.Hour, "the competitor's"
	acquire(t, store, competitor)
	lives := func(key string, ttl time.Duration) {
		t.Helper()
		if left := rdb.PTTL(ctx, key).Val(); left > ttl || left < ttl/2 {
			t.Errorf("%s lives for %v, want %v", key, left, ttl)
		}
	}
	inOnePipeline(t, rdb, acquireCall(a, nil), acquireCall(long, nil), acquireCall(hold("a"), driver.ErrNotAcquired), func(t *testing.T, s *redisstore.Store) {
		_, err := s.Acquire(t.Context(), hold("taken"))
		if busy := (*driver.NotAcquiredError)(nil); !errors.As(err, &busy) || busy.Fingerprint != competitor.Fingerprint || busy.RetryAfter < time.Hour {
			t.Errorf("beside the competitor: %#v", err)
		}
	}, acquireCall(b, nil))
	if n := calls(rdb, "mget"); n != 3 {
		t.Errorf("%d MGETs, want the competitor's and one for each TTL", n)
	}
	lives("b", time.Minute)
	lives("long", time.Hour)

	for range 2 { // the first time, the server does not have the script
		inOnePipeline(t, rdb, extendCall(hold("gone"), 10*time.Minute, driver.ErrGone), extendCall(a, 10*time.Minute, nil), extendCall(b, 5*time.Hour, nil),
			extendCall(hold("taken"), 5*time.Hour, driver.ErrTaken), extendCall(long, 10*time.Minute, nil))
	}
	lives("a", 10*time.Minute)
	lives("b", 5*time.Hour)
	lives("long", time.Hour)
	lives("taken", 2*time.Hour)

	_, err := store.Acquire(ctx, waiting(hold("b")))
	want(t, err, driver.ErrNotAcquired)
	release(store, hold("warm"))
	scripts := calls(rdb, "evalsha")
	inOnePipeline(t, rdb, acquireCall(hold("c"), nil), releaseCall(hold("taken"), false, driver.ErrTaken), releaseCall(a, false, nil), releaseCall(b, true, nil),
		releaseCall(long, false, nil), releaseCall(hold("gone"), false, driver.ErrGone), acquireCall(hold("a"), nil))
	if n := calls(rdb, "evalsha") - scripts; n != 4 || rdb.Exists(ctx, "b", "long").Val() != 0 {
		t.Errorf("%d scripts, want one for all, and one more for each lock that is awaited or lost", n)
	}
	must(t, release(store, competitor))
}

// A batch of releases saves its highest token. While that is ahead of the clock, an acquisition
// still takes one round trip.
func TestBatch_SavesHighestFence(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	store := open(t, rdb)
	must(t, release(store, acquire(t, store, hold("warm"))))
	a, b, c := acquire(t, store, hold("a")), acquire(t, store, hold("b")), acquire(t, store, hold("c"))
	b.Fence += time.Hour.Microseconds()
	inOnePipeline(t, rdb, releaseCall(a, false, nil), releaseCall(b, false, nil), releaseCall(c, false, nil))
	if left := rdb.Keys(t.Context(), "*").Val(); len(left) != 1 {
		t.Errorf("%q are left, want one counter", left)
	}
	if next := acquire(t, store, hold("b")); next.Fence <= b.Fence {
		t.Errorf("fence %d after %d", next.Fence, b.Fence)
	}
	eventually(t, "an acquisition that skips the plain commands", func() bool {
		before := calls(rdb, "mget")
		acquire(t, store, hold(driver.NewOwner()))
		return calls(rdb, "mget") == before
	})
}

// A problem with one key does not affect the others in its pipeline.
func TestBatch_OneBadKey(t *testing.T) {
	t.Parallel()
	ctx, s := t.Context(), redistest.Start(t)
	admin, rdb := s.Client(), clientWithACL(t, s, "user", "+@all", "~ok*", "~latchkit~*", "&*")
	store, good, denied := open(t, admin), hold("ok"), hold("denied")
	inOnePipeline(t, rdb, acquireCall(denied, driver.ErrDenied), acquireCall(good, nil))
	inOnePipeline(t, rdb, extendCall(denied, time.Hour, driver.ErrDenied), extendCall(good, time.Hour, nil))
	inOnePipeline(t, rdb, releaseCall(denied, false, driver.ErrDenied), releaseCall(good, false, nil), releaseCall(hold("ok, but lost"), false, driver.ErrGone))

	good, broken := acquire(t, store, hold("ok")), acquire(t, store, hold("ok, but its line"))
	store.Acquire(ctx, waiting(hold(broken.Key.Name)))
	must(t, admin.Set(ctx, admin.Keys(ctx, "latchkit~line*").Val()[0], "is none", 0).Err())
	store.Acquire(ctx, waiting(hold(good.Key.Name)))
	inOnePipeline(t, rdb, releaseCall(broken, false, driver.ErrConflict), releaseCall(good, true, nil), releaseCall(hold("ok, but lost"), false, driver.ErrGone))
	if left := admin.Keys(ctx, "ok*").Val(); len(left) > 0 {
		t.Errorf("%q are left", left)
	}
}

// The user lacks a command that is needed to wake a waiter. Only the lock with a waiter reports
// that, and no lock is reported as lost.
func TestBatch_DeniedCommand(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	store := open(t, s.Client())
	release(store, hold("warm"))
	a, b := acquire(t, store, hold("a")), acquire(t, store, hold("b"))
	store.Acquire(t.Context(), waiting(hold("a")))
	inOnePipeline(t, clientWithACL(t, s, "user", "+@all", "-zscore", "~*", "&*"), releaseCall(a, false, driver.ErrDenied), releaseCall(b, false, nil))
}

// Fair callers are queued in order of arrival, whatever else is in their pipeline.
func TestBatch_KeepsFairOrder(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	store := open(t, rdb)
	acquire(t, store, waiting(hold("k")))
	var all []storeCall
	for i := range 20 {
		h := hold("k")
		h.Fair, h.Turn, h.TTL = true, fmt.Sprint(i), time.Hour/time.Duration(i+1)
		all = append(all, acquireCall(hold(fmt.Sprint("other", i)), nil), acquireCall(h, driver.ErrNotAcquired))
	}
	inOnePipeline(t, rdb, all...)
	for i, place := range rdb.ZRange(t.Context(), rdb.Keys(t.Context(), "latchkit~line*").Val()[0], -20, -1).Val() {
		if !strings.HasSuffix(place, fmt.Sprint(" ", i)) {
			t.Errorf("%q is at position %d", place, i)
		}
	}
}

// Cluster clients and plain clients use the same fence counters from their first call on.
func TestFence_PlainClientOfCluster(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 1, 0)
	plain := cluster.Nodes()[0].Client()
	a, b := hold("a"), hold("b")
	inOnePipeline(t, plain, acquireCall(a, nil), acquireCall(b, nil))
	inOnePipeline(t, plain, releaseCall(a, false, nil), releaseCall(b, false, nil), releaseCall(hold("c"), false, driver.ErrGone))

	for _, prefix := range []string{"", "shop:", "{shop}"} {
		last := int64(0)
		for _, rdb := range []redis.UniversalClient{cluster.Client(), plain, wrappedClient{cluster.Client()}, cluster.Client()} {
			store, h := open(t, rdb), hold("k")
			h.Key.Prefix = prefix
			if h = acquire(t, store, h); h.Fence <= last {
				t.Errorf("prefix %q, %T: fence %d after %d", prefix, rdb, h.Fence, last)
			}
			h.Fence += time.Hour.Microseconds()
			last = h.Fence
			must(t, release(store, h))
		}
	}
}

// A token is saved under its own prefix, whatever happens to the rest of its pipeline.
func TestBatch_SavesFencePerPrefix(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	store := open(t, rdb)
	for prefix, pipeline := range map[string]func(h, neighbour driver.Hold) []storeCall{
		"another prefix:": func(h, _ driver.Hold) []storeCall {
			return []storeCall{releaseCall(acquire(t, store, hold("k")), false, nil), releaseCall(h, false, nil)}
		},
		"somebody waits:": func(h, neighbour driver.Hold) []storeCall {
			waiter := waiting(hold(""))
			waiter.Key = h.Key
			store.Acquire(t.Context(), waiter)
			return []storeCall{releaseCall(acquire(t, store, neighbour), false, nil), releaseCall(h, true, nil)}
		},
		"a loss:": func(h, neighbour driver.Hold) []storeCall {
			return []storeCall{extendCall(neighbour, time.Hour, driver.ErrGone), extendCall(h, time.Hour, nil)}
		},
	} {
		h, neighbour := hold("k"), hold("neighbour")
		h.Key.Prefix, neighbour.Key.Prefix = prefix, prefix
		store.Extend(t.Context(), h) // loads the scripts
		release(store, h)
		ahead := acquire(t, store, h)
		ahead.Fence += time.Hour.Microseconds()
		inOnePipeline(t, rdb, pipeline(ahead, neighbour)...)
		must(t, store.ForceRelease(t.Context(), h.Key))
		if next := acquire(t, store, h); next.Fence <= ahead.Fence {
			t.Errorf("%s fence %d after %d", prefix, next.Fence, ahead.Fence)
		}
	}
}

// The follow-up commands of a RedLock run once, after all acquisitions of the pipeline.
func TestAcquireAnd_SharesFollowUp(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	checking := func(t *testing.T, s *redisstore.Store) {
		_, checks, err := s.AcquireAnd(t.Context(), hold(driver.NewOwner()), func() []redis.Cmder {
			return []redis.Cmder{redis.NewIntCmd(t.Context(), "DBSIZE")}
		})
		if err != nil || len(checks) != 1 || checks[0].(*redis.IntCmd).Val() != 2 {
			t.Errorf("%v, %v; want that it has seen both locks", checks, err)
		}
	}
	inOnePipeline(t, rdb, checking, extendCall(hold("k"), time.Hour, driver.ErrGone), checking)
	if n := calls(rdb, "dbsize"); n != 1 {
		t.Errorf("DBSIZE ran %d times", n)
	}
}

// Behind a proxy that lets MGET cross slots but not scripts, a new process continues from the
// tokens of others.
func TestFence_BehindProxy(t *testing.T) {
	t.Parallel()
	server := redistest.StartCluster(t, 1, 0).Nodes()[0]
	rdb := server.NewClient(usedAsItIs)
	rdb.AddHook(&splittingProxy{rdb: server.Client()})
	h := acquire(t, open(t, rdb), hold("k"))
	h.Fence += time.Hour.Microseconds()
	must(t, release(open(t, rdb), h))
	if next := acquire(t, open(t, rdb), hold("k")); next.Fence <= h.Fence {
		t.Errorf("fence %d after %d", next.Fence, h.Fence)
	}
}

// splittingProxy is a hook that runs MGET one key at a time.
type splittingProxy struct{ rdb *redis.Client }

func (*splittingProxy) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*splittingProxy) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (s *splittingProxy) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			if mget, ok := cmd.(*redis.StringSliceCmd); ok {
				mget.SetErr(nil)
				mget.SetVal(nil)
				for _, key := range mget.Args()[1:] {
					mget.SetVal(append(mget.Val(), s.rdb.Get(ctx, key.(string)).Val()))
				}
			}
		}
		return err
	}
}
