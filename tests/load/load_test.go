// Package load drives one process and its server to the numbers that a large service reaches.
//
//	make quick PKG=tests/load    a few seconds
//	make soak SOAK=5m            100,000 leases for five minutes, and millions of locks beside them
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

// One process holds many leases for longer than their TTL. Meanwhile it acquires and releases far more
// locks, one in eight of them on a contended key. No lease is lost, and nothing grows with the number of
// locks: memory, goroutines, connections, or the server's keys and memory.
func TestManyLocks(t *testing.T) {
	if *loadDuration > 0 {
		testManyLocks(t, 100_000, 30*time.Second, *loadDuration)
		return
	}

	// The short form shares its CPU with other packages, so its first burst of dials can time out.
	redistest.RetryIfStarved(t, func(t testing.TB) { testManyLocks(t, 500, 4*time.Second, 4*time.Second) })
}

func testManyLocks(t testing.TB, many int, ttl, last time.Duration) {
	server := redistest.Start(t)
	locks, err := core.New(core.Redis(server.Client()), core.WithTTL(ttl))
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close(t.Context())
	alone := runtime.NumGoroutine()
	leases := make([]*core.Lease, many)
	inParallel(func(worker int) {
		for i := worker; i < many; i += workers {
			lease, err := locks.Acquire(context.Background(), fmt.Sprint("held:", i))
			if err != nil {
				t.Error(err)
			}
			leases[i] = lease
		}
	})
	if n := measureIdle(t, server, alone+workers).goroutines - alone; n > workers+50 { // those of its connections
		t.Errorf("%d goroutines hold %d leases", n, many)
	}

	churn(t, locks, last/4) // pools and buffers reach their size
	before := measureIdle(t, server, alone)
	n := churn(t, locks, last)
	after := measureIdle(t, server, alone)
	t.Logf("%d locks in %v\nbefore: %+v\nafter:  %+v", n, last, before, after)
	const noise = 4 << 20
	if after.heap > before.heap+noise || after.memory > before.memory+noise || after.goroutines > before.goroutines+8 ||
		after.clients > before.clients+workers {
		redistest.Strict(t).Errorf("more is in use after %d locks than before:\n%+v\n%+v", n, before, after)
	}
	if after.keys > many+1+4 { // the fence counter, and perhaps the queues of the contended keys
		t.Errorf("%d keys are left", after.keys)
	}
	inParallel(func(worker int) {
		for i := worker; i < many; i += workers {
			if err := leases[i].Release(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}

const workers = 128

// inParallel runs work on all workers at once.
func inParallel(work func(worker int)) {
	var all sync.WaitGroup
	for worker := range workers {
		all.Go(func() { work(worker) })
	}
	all.Wait()
}

// churn acquires and releases locks for a while, and returns their number.
func churn(t testing.TB, locks *core.Locks, last time.Duration) (n int) {
	var mu sync.Mutex
	end := time.Now().Add(last)
	inParallel(func(worker int) {
		i := 0
		for ; time.Now().Before(end); i++ {
			key := fmt.Sprint("churned:", worker, ":", end.UnixNano(), ":", i)
			if i%8 == 0 {
				key = fmt.Sprint("wanted:", worker%4)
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

// measureIdle measures once the background work has stopped. goroutines is about the number expected
// by then.
func measureIdle(t testing.TB, server *redistest.Server, goroutines int) usage {
	t.Helper()
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer rdb.Close()
	var last usage
	fewest := runtime.NumGoroutine() // each renewal in flight has a goroutine, and on a busy machine some usually are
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

func field(t testing.TB, rdb *redis.Client, name string) (value int) {
	t.Helper()
	text, err := rdb.Info(t.Context()).Result()
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(text, "\n"+name+":")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		t.Fatalf("reading %s from INFO: %v", name, err)
	}
	return value
}
