// Package load drives one process and its server to the numbers that a large service reaches.
//
//	go test ./tests/load       a few seconds
//	make soak SOAK=5m          100,000 leases for five minutes, and millions of locks beside them
package load

import (
	"context"
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

var loadDuration = flag.Duration("load.duration", 0, "the long form, for so long; 0: the short form")

func TestMain(m *testing.M) {
	flag.Parse()
	leakcheck.Main(m)
}

// One process holds many leases for longer than their TTL. Beside them it takes and gives back very many more locks, each on a key of
// its own and, one in eight, on a key that others want too. No lease is lost, and nothing grows with the number of locks: neither memory
// nor goroutines, neither the server's keys and memory nor connections.
func TestManyLocks(t *testing.T) {
	many, ttl, last := 500, 4*time.Second, 4*time.Second
	if *loadDuration > 0 {
		many, ttl, last = 100_000, 30*time.Second, *loadDuration
	}
	server := redistest.Start(t)
	locks, err := core.New(core.Redis(server.Client()), core.WithTTL(ttl))
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close(t.Context())
	alone := runtime.NumGoroutine()
	leases := make([]*core.Lease, many)
	each(func(hand int) {
		for i := hand; i < many; i += hands {
			lease, err := locks.Acquire(context.Background(), fmt.Sprint("held:", i))
			if err != nil {
				t.Error(err)
			}
			leases[i] = lease
		}
	})
	if n := settle(t, server, alone+hands).goroutines - alone; n > hands+50 { // those of its connections
		t.Errorf("%d goroutines hold %d leases", n, many)
	}

	churn(t, locks, last/4) // pools and buffers come to their size
	before := settle(t, server, alone)
	n := churn(t, locks, last)
	after := settle(t, server, alone)
	t.Logf("%d locks in %v\nbefore: %+v\nafter:  %+v", n, last, before, after)
	const noise = 4 << 20
	if after.heap > before.heap+noise || after.memory > before.memory+noise || after.goroutines > before.goroutines+8 ||
		after.clients > before.clients+hands {
		t.Errorf("more is in use after %d locks than before:\n%+v\n%+v", n, before, after)
	}
	if after.keys > many+1+4 { // the fence counter, and perhaps the lines of the wanted keys
		t.Errorf("%d keys are left", after.keys)
	}
	each(func(hand int) {
		for i := hand; i < many; i += hands {
			if err := leases[i].Release(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}

const hands = 128

// each has so many hands work at once.
func each(work func(hand int)) {
	var all sync.WaitGroup
	for hand := range hands {
		all.Go(func() { work(hand) })
	}
	all.Wait()
}

// churn takes locks and gives them back for a time, and returns how many.
func churn(t *testing.T, locks *core.Locks, last time.Duration) (n int) {
	var mu sync.Mutex
	end := time.Now().Add(last)
	each(func(hand int) {
		i := 0
		for ; time.Now().Before(end); i++ {
			key := fmt.Sprint("churned:", hand, ":", end.UnixNano(), ":", i)
			if i%8 == 0 {
				key = fmt.Sprint("wanted:", hand%4)
			}
			lease, err := locks.Acquire(context.Background(), key, core.WithWait(core.Forever))
			if err == nil {
				err = lease.Release(context.Background())
			}
			if err != nil {
				t.Error(err)
				return
			}
		}
		mu.Lock()
		defer mu.Unlock()
		n += i
	})
	return n
}

// usage is what the process and its server have in use.
type usage struct {
	heap, memory              int // bytes; memory is the server's
	goroutines, keys, clients int
}

// settle measures when what runs in the background, and what is kept for a moment, has come to rest. goroutines is how many there are
// then, or a few more.
func settle(t *testing.T, server *redistest.Server, goroutines int) usage {
	t.Helper()
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer rdb.Close()
	var last usage
	fewest := runtime.NumGoroutine() // each renewal that is under way has one, and on a busy machine some mostly are
	for end := time.Now().Add(15 * time.Second); ; {
		for range 50 {
			time.Sleep(5 * time.Millisecond)
			fewest = min(fewest, runtime.NumGoroutine())
		}
		for range 3 { // what was in a sync.Pool takes two
			runtime.GC()
		}
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		now := usage{heap: int(m.HeapAlloc), goroutines: fewest, memory: field(t, rdb, "used_memory"),
			clients: field(t, rdb, "connected_clients"), keys: int(rdb.DBSize(t.Context()).Val())}
		if now.goroutines <= goroutines+8 && now.goroutines == last.goroutines && now.keys == last.keys && now.clients == last.clients || time.Now().After(end) {
			return now
		}
		last = now
	}
}

func field(t *testing.T, rdb *redis.Client, name string) (value int) {
	t.Helper()
	text, err := rdb.Info(t.Context()).Result()
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(text, "\n"+name+":")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return value
}
