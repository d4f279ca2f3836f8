package redisstore_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

var compareAndDelete = redis.NewScript(`return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1])`)

// BenchmarkPair acquires and releases a free lock. The baseline is SET NX and a compare-and-delete
// script.
func BenchmarkPair(b *testing.B) {
	rdb := redistest.Start(b).Client()
	store := redisstore.New(rdb)
	ctx := context.Background()
	for _, goroutines := range []int{1, 16, 128} {
		pairs := map[string]func(h driver.Hold) error{
			"bare": func(h driver.Hold) error {
				if err := rdb.SetNX(ctx, h.Key.Name, h.Owner, h.TTL).Err(); err != nil {
					return err
				}
				return compareAndDelete.Run(ctx, rdb, []string{h.Key.Name}, h.Owner).Err()
			},
			"store": func(h driver.Hold) error {
				grant, err := store.Acquire(ctx, h)
				if err != nil {
					return err
				}
				h.Fence = grant.Fence
				_, err = store.Release(ctx, h, driver.After{})
				return err
			},
		}
		for _, name := range []string{"bare", "store"} {
			b.Run(fmt.Sprintf("%s/%d", name, goroutines), func(b *testing.B) {
				b.ReportAllocs()
				together(b, goroutines, pairs[name])
			})
		}
	}
}

// together divides b.N pairs among goroutines, each with its own key.
func together(b *testing.B, goroutines int, pair func(h driver.Hold) error) {
	var wg sync.WaitGroup
	var left atomic.Int64
	left.Store(int64(b.N))
	for i := range goroutines {
		wg.Go(func() {
			for n := 0; left.Add(-1) >= 0; n++ {
				h := driver.Hold{Key: driver.Key{Name: fmt.Sprintf("order:%d", i)}, Owner: fmt.Sprintf("%032x", n), TTL: time.Minute,
					Since: time.Now(), Label: "bench"}
				if err := pair(h); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}
