package main

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
)

const (
	waiterCount     = 1000
	waitersWatched  = 10 * time.Second
	waitedKeyPrefix = "bench:waited:"
)

// idleWaiters measures 1,000 callers that each wait for a key which another process holds.
func idleWaiters(b *bench) {
	addr, counted := b.startRedis()
	acquireEach(newLocks(addr), numberedKeys(waitedKeyPrefix, waiterCount))

	waiters := startChild(waitersRole, addr)
	waiters.waitUntilReady()
	before := readCounters(counted)
	waiters.proceed()

	var s sample
	waiters.finish(waitersWatched+30*time.Second, &s)
	server := readCounters(counted).since(before)

	b.table(cells("1,000 waiters on 1,000 keys", ""),
		cells("client CPU, % of a core", number(percentOfCore(s.CPU, s.Elapsed))),
		cells("Redis CPU, % of a core", number(percentOfCore(server.CPU, s.Elapsed))),
		cells("Redis commands a second", number(server.Commands/s.Elapsed.Seconds())))
}

// runWaiters is the main function of the waiting process.
func runWaiters(addr string) sample {
	locks := newLocks(addr, core.WithWait(core.Forever))
	for _, key := range numberedKeys(waitedKeyPrefix, waiterCount) {
		go func() {
			_, err := locks.Acquire(context.Background(), key)
			panic(fmt.Sprintf("a waiter has returned: %v", err))
		}()
	}
	time.Sleep(4 * time.Second) // by then each has subscribed and polled once

	waitForParent()
	finish := startSample(nil)
	time.Sleep(waitersWatched)
	return finish(waiterCount)
}

// waitingBodies measures the memory of 1,000 HTTP requests of 1 MiB that wait for one lock.
func waitingBodies(b *bench) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the rejections are expected
	body := fmt.Appendf(nil, `{"order":42,"note":"%s"}`, bytes.Repeat([]byte("x"), 1<<20-64))
	b.table(cells("1,000 waiting requests of 1 MiB", "memory, MiB", "waiting", "rejected with 503"),
		queueRequests("key in the path", httplock.Param("order"), body),
		queueRequests("key in the JSON body", httplock.JSON("order"), body))
}

// queueRequests sends requests for a held key, and returns a row that describes them once each one
// waits or was rejected.
func queueRequests(title string, key httplock.KeyFunc, body []byte) []string {
	locks, err := core.New(core.Local())
	check(err)
	lease, err := locks.Acquire(context.Background(), "order:42")
	check(err)

	lock := httplock.By(key, httplock.WithLocker(locks), httplock.WithAcquire(core.WithWait(core.Forever)))
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}", lock(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) })))

	var (
		running  sync.WaitGroup
		rejected atomic.Int64
	)
	ctx, cancel := context.WithCancel(context.Background()) // as a server's requests have
	defer cancel()
	before := liveMemory()
	for range waiterCount {
		running.Go(func() {
			w := httptest.NewRecorder()
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders/42", bytes.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			mux.ServeHTTP(w, r)
			if w.Code != http.StatusCreated {
				checkStatus(w.Code, http.StatusServiceUnavailable)
				rejected.Add(1)
			}
		})
	}

	for localWaiters(locks)+int(rejected.Load()) < waiterCount {
		time.Sleep(10 * time.Millisecond)
	}
	row := cells(title, number((liveMemory()-before)/(1<<20)), withCommas(localWaiters(locks)), strconv.FormatInt(rejected.Load(), 10))

	check(lease.Release(ctx))
	running.Wait()
	return row
}

// localWaiters returns how many calls of Acquire are waiting in this engine.
func localWaiters(locks *core.Locks) (n int) {
	for _, key := range locks.Waiting() {
		n += key.Count
	}
	return n
}
