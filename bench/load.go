package main

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"
)

// drainTimeout is how long waiters may take to get their lock after a sample has ended, and again
// to return after they were then cancelled.
const drainTimeout = 2 * time.Second

// load describes the requests of one sample. As in a server, each request has a cancellable context
// of its own.
type load struct {
	goroutines int     // each starts its next request when the last has ended
	rate       float64 // if set, requests arrive at random instead, this many a second
	oneKey     bool    // all requests want the same key; otherwise each finds its key free
	work       time.Duration
	duration   time.Duration
	servers    []*redis.Client // whose counters are read

	keyPrefix string
	seed      uint64 // of the arrivals
}

func (l load) run(lk locker) sample {
	if l.rate > 0 {
		return l.runOpenLoop(lk)
	}
	return l.runClosedLoop(lk)
}

// warmUp opens the connections and loads the scripts that the load needs.
func (l load) warmUp(lk locker) {
	l.servers, l.duration = nil, 100*time.Millisecond
	if l.rate > 0 {
		l.rate, l.goroutines = 0, 16
	}
	l.run(lk)
}

// request takes a lock, works and releases it. It returns how long it waited for the lock.
func (l load) request(parent context.Context, lk locker, key string) (wait, total time.Duration, err error) {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()

	began := time.Now()
	held, err := lk.lock(ctx, key)
	wait = time.Since(began)
	if err != nil {
		return wait, 0, err
	}

	sleepExactly(l.work)
	err = lk.unlock(ctx, key, held)
	return wait, time.Since(began), err
}

// worker is one goroutine of a closed loop. Only done may be read while it runs.
type worker struct {
	done   atomic.Int64
	cancel context.CancelFunc
	result sample
}

func (l load) runClosedLoop(lk locker) sample {
	var (
		workers = make([]worker, l.goroutines)
		running sync.WaitGroup
		stopped atomic.Bool
	)
	start := make(chan struct{})
	for g := range workers {
		w, keys := &workers[g], l.keysOf(g)
		ctx, cancel := context.WithCancel(context.Background())
		w.cancel = cancel
		defer cancel()
		w.result.Wait.grow(bucketOf(time.Minute))
		w.result.Latency.grow(bucketOf(time.Minute))

		running.Go(func() {
			<-start
			for i := 0; !stopped.Load(); i++ {
				wait, total, err := l.request(ctx, lk, keys[i%len(keys)])
				w.result.Wait.add(wait)
				if err != nil {
					w.result.Errors++
					continue
				}
				w.result.Latency.add(total)
				w.done.Add(1)
			}
		})
	}

	// Operations count only while the clock runs. Waits count also if they end later, or a library
	// that starves some waiters would look fair.
	finish := startSample(l.servers)
	close(start)
	time.Sleep(l.duration)
	var ops int64
	for g := range workers {
		ops += workers[g].done.Load()
	}
	s := finish(ops)
	stopped.Store(true)

	if !waitWithTimeout(&running) {
		for g := range workers {
			workers[g].cancel()
		}
		if s.Stuck = !waitWithTimeout(&running); s.Stuck {
			return s
		}
	}
	for g := range workers {
		s.merge(workers[g].result)
	}
	return s
}

// keysOf returns the keys that a goroutine takes in turn. It has several, because some libraries are
// still releasing a key when their call has returned.
func (l load) keysOf(goroutine int) []string {
	if l.oneKey {
		return []string{l.keyPrefix + "hot"}
	}
	return numberedKeys(l.keyPrefix+strconv.Itoa(goroutine)+":", 16)
}

// runOpenLoop starts requests at exponentially distributed intervals, whether or not the earlier ones
// have ended.
func (l load) runOpenLoop(lk locker) sample {
	var (
		running sync.WaitGroup
		mu      sync.Mutex // guards seen
		seen    sample
	)
	random := rand.New(rand.NewPCG(l.seed, 0))
	finish := startSample(l.servers)

	began := time.Now()
	for n, due := 0, time.Duration(0); due < l.duration; n++ {
		sleepExactly(due - time.Since(began))
		due += time.Duration(random.ExpFloat64() / l.rate * float64(time.Second))

		running.Go(func() {
			_, total, err := l.request(context.Background(), lk, l.keyPrefix+strconv.Itoa(n))
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				seen.Errors++
				return
			}
			seen.Ops++
			seen.Latency.add(total)
		})
	}

	stuck := !waitWithTimeout(&running)
	s := finish(0)
	mu.Lock()
	defer mu.Unlock()
	s.merge(seen)
	s.Stuck = stuck
	return s
}

func waitWithTimeout(group *sync.WaitGroup) (ended bool) {
	done := make(chan struct{})
	go func() {
		group.Wait()
		close(done)
	}()

	select {
	case <-done:
		return true
	case <-time.After(drainTimeout):
		return false
	}
}

// sleepExactly sleeps in the kernel. time.Sleep in an idle Go process wakes up on whole
// milliseconds, which would bunch arrivals and stretch a delay of 1 ms to as much as 2.
func sleepExactly(d time.Duration) {
	if d <= 0 {
		return
	}
	for deadline := time.Now().Add(d); d > 0; d = time.Until(deadline) {
		timeout := unix.NsecToTimeval(d.Nanoseconds())
		_, _ = unix.Select(0, nil, nil, nil, &timeout) // after an interruption the loop sleeps on
	}
}

// repeat calls request on one goroutine for about duration. It suits requests that are too short to
// time one by one.
func repeat(duration time.Duration, servers []*redis.Client, request func()) sample {
	const batch = 32
	request()

	finish := startSample(servers)
	var ops int64
	for began := time.Now(); time.Since(began) < duration; ops += batch {
		for range batch {
			request()
		}
	}
	return finish(ops)
}

// inParallel calls do(0) to do(n-1) from a few goroutines.
func inParallel(n int, do func(i int)) {
	const goroutines = 32
	var running sync.WaitGroup
	for g := range goroutines {
		running.Go(func() {
			for i := g; i < n; i += goroutines {
				do(i)
			}
		})
	}
	running.Wait()
}

func numberedKeys(prefix string, n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = prefix + strconv.Itoa(i)
	}
	return keys
}
