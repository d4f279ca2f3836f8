package redlock

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// BenchmarkPair takes locks and releases them, each goroutine its own, on a RedLock and on one server alone.
func BenchmarkPair(b *testing.B) {
	servers := redistest.StartN(b, 5)
	redlock := New(Redis(clients(servers)))
	if err := redlock.Check(); err != nil {
		b.Fatal(err)
	}
	for _, goroutines := range []int{1, 64} {
		for _, store := range []driver.Backend{redisstore.New(servers[0].Client()), redlock} {
			b.Run(fmt.Sprintf("%s/%d", store.Name(), goroutines), func(b *testing.B) {
				b.ReportAllocs()
				b.SetParallelism(goroutines)
				var n atomic.Int64
				b.RunParallel(func(pb *testing.PB) {
					number := n.Add(1)
					if number > int64(goroutines) {
						return // there are as many for each processor
					}
					h := hold(fmt.Sprint("k", number))
					for pb.Next() {
						h.Owner = driver.NewOwner()
						if _, err := store.Acquire(b.Context(), h); err != nil {
							b.Error(err)
						}
						if _, err := store.Release(b.Context(), h, driver.After{}); err != nil {
							b.Error(err)
						}
					}
				})
			})
		}
	}
}

func hold(name string) driver.Hold {
	return driver.Hold{Key: driver.Key{Name: name}, Owner: driver.NewOwner(), TTL: 30 * time.Second, Since: time.Now(), Label: "test"}
}
