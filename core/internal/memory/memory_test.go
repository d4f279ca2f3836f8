package memory_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/core/internal/memory"
)

func TestConformance(t *testing.T) {
	drivertest.Run(t, func(*testing.T) driver.Backend { return memory.New() })
}

func TestAcquire_RetryLastsItsTTL(t *testing.T) {
	for _, kind := range []driver.Kind{driver.Exclusive, driver.Shared, driver.Limited} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			h := driver.Hold{Key: driver.Key{Name: "k"}, Owner: "holder", Kind: kind, Limit: 1, TTL: time.Minute}
			for range 2 {
				if _, err := store.Acquire(t.Context(), h); err != nil {
					t.Fatal(err)
				}
				time.Sleep(h.TTL - time.Nanosecond)
			}

			other := driver.Hold{Key: h.Key, Owner: "other", TTL: time.Minute}
			if _, err := store.Acquire(t.Context(), other); !errors.Is(err, driver.ErrNotAcquired) {
				t.Errorf("%v: within the TTL another owner got %v, want ErrNotAcquired", kind, err)
			}
		})
	}
}

func TestStore_FreesExpiredLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		hold := func(name string) driver.Hold {
			return driver.Hold{Key: driver.Key{Name: name}, Owner: name, TTL: time.Minute}
		}
		empty := heap()
		for i := range 20_000 {
			h := hold(fmt.Sprint("order:", i))
			if _, err := store.Acquire(t.Context(), h); err != nil {
				t.Fatal(err)
			}
			if i%10 == 0 {
				continue // its process dies
			}
			if _, err := store.Release(t.Context(), h, driver.After{Keep: time.Hour, Result: []byte(strings.Repeat("x", 100))}); err != nil {
				t.Fatal(err)
			}
		}
		full := heap()
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if left := heap(); left-empty > (full-empty)/20 {
			t.Errorf("%d KB for all of them, %d KB after they have expired", (full-empty)>>10, (left-empty)>>10)
		}
		runtime.KeepAlive(store)
	})
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func BenchmarkAcquireRelease(b *testing.B) {
	store := memory.New()
	h := driver.Hold{Key: driver.Key{Prefix: "shop:", Name: "order:42"}, Owner: "0123456789abcdef0123456789abcdef", TTL: 30 * time.Second}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := store.Acquire(b.Context(), h); err != nil {
			b.Fatal(err)
		}
		if _, err := store.Release(b.Context(), h, driver.After{}); err != nil {
			b.Fatal(err)
		}
	}
}

// The cost of a call should not depend on the number of holders or waiters.
func BenchmarkCrowdedKey(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		for _, kind := range []driver.Kind{driver.Shared, driver.Limited} {
			b.Run(fmt.Sprint(kind, "/", n), func(b *testing.B) {
				store := memory.New()
				h := driver.Hold{Key: driver.Key{Name: "k"}, Kind: kind, Limit: n / 2, Fair: true, TTL: time.Hour}
				for i := range n + 1 { // half of the callers wait if the mode is Limited
					h.Owner, h.Turn = fmt.Sprint(i), fmt.Sprint(i)
					store.Acquire(b.Context(), h)
				}
				for b.Loop() {
					store.Acquire(b.Context(), h)
					store.Release(b.Context(), h, driver.After{})
				}
			})
		}
	}
}
