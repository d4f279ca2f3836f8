package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/examples/embedded"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func start(t testing.TB) *redis.Client {
	t.Helper()
	addr, stop, err := embedded.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// spin waits for d without sleeping, because a sleep may last much longer.
func spin(d time.Duration) {
	for began := time.Now(); time.Since(began) < d; {
	}
}

func TestStart_KeysExpireOnTime(t *testing.T) {
	rdb, ctx := start(t), context.Background()
	const ttl = 50 * time.Millisecond
	for range 10 {
		sent := time.Now()
		if err := rdb.SetArgs(ctx, "key", "value", redis.SetArgs{Mode: "NX", TTL: ttl}).Err(); err != nil {
			t.Fatal(err)
		}
		replied := time.Now()
		for seen := time.Now(); ; seen = time.Now() {
			err := rdb.Get(ctx, "key").Err()
			gone := time.Now()
			if errors.Is(err, redis.Nil) {
				if lived := gone.Sub(sent); lived < ttl {
					t.Errorf("the key expired %v after SET was sent", lived)
				}
				break
			}
			if err != nil || seen.Sub(replied) > ttl {
				t.Fatalf("the key still exists %v after SET, %v", seen.Sub(replied), err)
			}
		}
	}
}

func TestStart_TimeAgreesWithTTL(t *testing.T) {
	rdb, ctx := start(t), context.Background()

	// TIME follows the monotonic clock, so only its progress can be compared exactly. The wall clock
	// may have been set since the program started.
	began := time.Now()
	earlier := rdb.Time(ctx).Val()
	spin(5 * time.Millisecond)
	advanced := rdb.Time(ctx).Val().Sub(earlier)
	if elapsed := time.Since(began); advanced < 5*time.Millisecond || advanced > elapsed {
		t.Errorf("TIME advanced by %v, want between 5ms and %v", advanced, elapsed)
	}
	if offset := began.Sub(earlier); offset.Abs() > time.Minute {
		t.Errorf("TIME differs from the wall clock by %v", offset)
	}

	// Both are read in one script, at one instant, so their sum is constant.
	script := redis.NewScript(`
		local now = redis.call('TIME')
		return now[1] * 1000 + math.floor(now[2] / 1000) + redis.call('PTTL', KEYS[1])`)
	rdb.Set(ctx, "key", "value", time.Hour)
	first := script.Run(ctx, rdb, []string{"key"}).Val().(int64)
	spin(30 * time.Millisecond)
	second := script.Run(ctx, rdb, []string{"key"}).Val().(int64)
	if d := second - first; d < -1 || d > 1 {
		t.Errorf("TIME and PTTL moved apart by %d ms in 30 ms", d)
	}
}

func TestStart_TimeIsFrozenInScripts(t *testing.T) {
	rdb, ctx := start(t), context.Background()
	rdb.Set(ctx, "key", "value", 10*time.Millisecond)
	got, err := rdb.Eval(ctx, `
		local before = redis.call('TIME')
		local there = redis.call('EXISTS', KEYS[1])
		for i = 1, 5000 do redis.call('GET', KEYS[1]) end
		local after = redis.call('TIME')
		return {there, redis.call('EXISTS', KEYS[1]), before[1] == after[1] and before[2] == after[2] and 1 or 0}`,
		[]string{"key"}).Int64Slice()
	if err != nil {
		t.Fatal(err)
	}
	if got[0] != got[1] || got[2] != 1 {
		t.Errorf("EXISTS at the start %d, at the end %d; same TIME %d", got[0], got[1], got[2])
	}
}

func TestStart_TimeIsMonotonic(t *testing.T) {
	rdb := start(t)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			var last time.Time
			for range 300 {
				now := rdb.Time(context.Background()).Val()
				if now.Before(last) {
					t.Errorf("TIME went from %v to %v", last, now)
				}
				last = now
			}
		})
	}
	wg.Wait()
}

func TestStart_ServersAreIndependent(t *testing.T) {
	a, b, ctx := start(t), start(t), context.Background()
	a.Set(ctx, "key", "value", 0)
	if n := b.DBSize(ctx).Val(); n != 0 {
		t.Errorf("%d keys", n)
	}
}

func BenchmarkSet(b *testing.B) {
	for _, keys := range []int{0, 1000, 10000} {
		b.Run(fmt.Sprint(keys, " keys"), func(b *testing.B) {
			rdb, ctx := start(b), context.Background()
			for i := range keys {
				rdb.Set(ctx, fmt.Sprint("key", i), "value", time.Hour)
			}
			for b.Loop() {
				rdb.Set(ctx, "key", "value", time.Hour)
			}
		})
	}
}
