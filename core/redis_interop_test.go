package core_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// plainLock is the protocol of redsync, redislock and many in-house locks: a random string with a TTL,
// and a script that compares before it deletes. bench/ tests against the libraries themselves.
type plainLock struct {
	rdb   redis.Scripter
	cmd   redis.Cmdable
	key   string
	value string
}

var compareAndDelete = redis.NewScript(`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`)

func (p *plainLock) try(ctx context.Context, ttl time.Duration) (bool, error) {
	return p.cmd.SetNX(ctx, p.key, p.value, ttl).Result()
}

func (p *plainLock) release(ctx context.Context) (bool, error) {
	n, err := compareAndDelete.Run(ctx, p.rdb, []string{p.key}, p.value).Int()
	return n == 1, err
}

func TestInterop_MutualExclusionWithPlainLocks(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	rdb := redistest.Start(t).Client()
	locks := newLocks(t, core.Redis(rdb))
	theirs := &plainLock{rdb, rdb, "k", "H8c0Q2kU3tZ9="}

	if got, err := theirs.try(ctx, 10*time.Minute); !got || err != nil {
		t.Fatalf("the plain lock's attempt on a free key returned %v, %v, want true", got, err)
	}
	var busy *core.NotAcquiredError
	if _, err := locks.Acquire(ctx, "k"); !errors.As(err, &busy) || busy.RetryAfter <= 9*time.Minute || busy.RetryAfter > 10*time.Minute {
		t.Fatalf("got %v, want a refusal for 10 min", err)
	}
	if info, err := locks.Inspect(ctx, "k"); err != nil || !info.Held || !info.Foreign {
		t.Errorf("Inspect returned %+v, %v, want a key that a foreign lock holds", info, err)
	}

	// Their release sends no wake-up, and is noticed by polling.
	var lease *core.Lease
	for kind, opts := range map[string][]core.Option{"shared": {core.WithShared()}, "limited": {core.WithLimit(3)}, "fair": {core.WithFair()}, "": nil} {
		if lease != nil {
			release(t, lease)
			if got, err := theirs.try(ctx, 10*time.Minute); !got || err != nil {
				t.Fatalf("the plain lock's attempt after our release returned %v, %v, want true", got, err)
			}
		}
		got := make(chan *core.Lease, 1)
		go func() {
			lease, err := locks.Acquire(ctx, "k", append(opts, core.WithWait(30*time.Second))...)
			if err != nil {
				t.Error(err)
			}
			got <- lease
		}()
		awaitQueued(t, locks, "k")
		if _, err := locks.Acquire(ctx, "k", opts...); !errors.As(err, &busy) || !busy.Silent {
			t.Errorf("%s: got %#v, want a refusal that makes waiters poll often", kind, err)
		}
		if freed, err := theirs.release(ctx); !freed || err != nil {
			t.Fatalf("the plain lock's release returned %v, %v, want true", freed, err)
		}
		lease = <-got
	}
	release(t, lease)
	lease = acquire(t, locks, "k")

	if got, err := theirs.try(ctx, time.Second); got || err != nil {
		t.Fatalf("they got what we hold: %v, %v", got, err)
	}
	if freed, err := theirs.release(ctx); freed || err != nil {
		t.Fatalf("they freed what we hold: %v, %v", freed, err)
	}
	release(t, lease)

	// They crash. Their lock expires, which polling notices too.
	if got, err := theirs.try(ctx, 300*time.Millisecond); !got || err != nil {
		t.Fatalf("the plain lock's attempt after our release returned %v, %v, want true", got, err)
	}
	lease = acquire(t, locks, "k", core.WithWait(time.Minute))

	// Our lease expires and they take over. Our late release must not free their lock.
	must(t, rdb.Del(ctx, "k").Err())
	if got, err := theirs.try(ctx, time.Minute); !got || err != nil {
		t.Fatalf("the plain lock's attempt after our lease expired returned %v, %v, want true", got, err)
	}
	wantErr(t, lease.Release(ctx), core.ErrLost)
	if freed, err := theirs.release(ctx); !freed || err != nil {
		t.Errorf("our late release freed theirs: %v, %v", freed, err)
	}
}

// Both kinds of client contend for one lock, and the counter that it guards stays exact.
func TestInterop_ContendedCounter(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	rdb := redistest.Start(t).NewClient(func(o *redis.Options) { o.PoolSize = 40 })
	locks := newLocks(t, core.Redis(rdb))
	const each, rounds = 6, 20
	var wg sync.WaitGroup
	for w := range each {
		wg.Go(func() {
			for range rounds {
				lease, err := locks.Acquire(ctx, "k", core.WithWait(time.Minute))
				if err != nil {
					t.Error(err)
					return
				}
				if err := errors.Join(bump(ctx, rdb), lease.Release(ctx)); err != nil {
					t.Error(err)
				}
			}
		})
		wg.Go(func() {
			theirs := &plainLock{rdb, rdb, "k", fmt.Sprint("other", w)}
			for range rounds {
				for {
					got, err := theirs.try(ctx, time.Minute)
					if err != nil {
						t.Error(err)
						return
					}
					if got {
						break
					}
					time.Sleep(time.Duration(1+w) * time.Millisecond)
				}
				freed := false
				err := bump(ctx, rdb)
				if err == nil {
					freed, err = theirs.release(ctx)
				}
				if err != nil || !freed {
					t.Errorf("they lost what they held: %v", err)
				}
			}
		})
	}
	wg.Wait()
	if n, err := rdb.Get(ctx, "counter").Int(); err != nil || n != 2*each*rounds {
		t.Errorf("the counter is %d (%v) after %d holds", n, err, 2*each*rounds)
	}
}

// bump increments the counter in two steps, so that concurrent holders lose an update.
func bump(ctx context.Context, rdb redis.Cmdable) error {
	n, err := rdb.Get(ctx, "counter").Int()
	if err != nil && err != redis.Nil {
		return err
	}
	return rdb.Set(ctx, "counter", n+1, 0).Err()
}
