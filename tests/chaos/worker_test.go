package chaos

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// workerEnv makes this test binary a worker: a process that uses locks as its workerConfig says.
const workerEnv = "LATCHKIT_CHAOS_WORKER"

// workerConfig is the first line of a worker's standard input. The worker runs until that input
// closes, and reports its holds on standard output.
type workerConfig struct {
	Process      string
	Backend      string // redis, sentinel, cluster, redlock
	Addrs        []string
	TTL          time.Duration
	Seed         uint64
	AsyncRelease bool
	Tasks        [][]task // of each goroutine, which picks among them
}

// task is a way to use a lock. Most holds last up to Hold. Unless Brief is set, some last much longer.
type task struct {
	request
	Wait, Hold time.Duration
	Brief      bool
}

func work(in io.Reader, out io.Writer) error {
	logging.Disable()
	lines := bufio.NewReader(in)
	text, err := lines.ReadBytes('\n')
	if err != nil {
		return err
	}
	var o workerConfig
	if err := json.Unmarshal(text, &o); err != nil {
		return err
	}
	backend, closeClients := o.open()
	defer closeClients()
	opts := []core.Option{core.WithTTL(o.TTL), core.WithLabel(o.Process)}
	if o.AsyncRelease {
		opts = append(opts, core.WithAsyncRelease())
	}
	locks, err := core.New(backend, opts...)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, lines)
		stop()
	}()

	rec := &recorder{process: o.Process, out: out}
	var loops sync.WaitGroup
	for i, tasks := range o.Tasks {
		loops.Go(func() {
			h := workerLoop{workerConfig: o, locks: locks, recorder: rec, rng: rand.New(rand.NewPCG(o.Seed, uint64(i)))}
			for ctx.Err() == nil {
				h.use(ctx, tasks[h.rng.IntN(len(tasks))])
			}
		})
	}
	loops.Wait()
	limit, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	locks.Close(limit)
	return nil
}

// open returns the backend, and a function that closes its clients.
func (o workerConfig) open() (core.Backend, func()) {
	var clients []redis.UniversalClient
	switch o.Backend {
	case "sentinel":
		clients = append(clients, redis.NewFailoverClient(&redis.FailoverOptions{MasterName: redistest.MasterName, SentinelAddrs: o.Addrs}))
	case "cluster":
		clients = append(clients, redis.NewClusterClient(&redis.ClusterOptions{Addrs: o.Addrs}))
	default:
		for _, addr := range o.Addrs {
			clients = append(clients, redis.NewClient(&redis.Options{Addr: addr}))
		}
	}
	closeAll := func() {
		for _, rdb := range clients {
			rdb.Close()
		}
	}
	if o.Backend == "redlock" {
		return core.RedLock(clients, core.WithMaxTTL(redLockMaxTTL), core.WithNodeTimeout(o.TTL)), closeAll
	}
	return core.Redis(clients[0]), closeAll
}

// workerLoop is one goroutine of a worker.
type workerLoop struct {
	workerConfig
	locks    *core.Locks
	recorder *recorder
	rng      *rand.Rand
}

// use acquires a lock and holds it for a while. Some holders are careless and continue after a loss.
func (h *workerLoop) use(ctx context.Context, job task) {
	opts := []core.Option{core.WithWait(job.Wait)}
	switch job.Kind {
	case core.Shared:
		opts = append(opts, core.WithShared())
	case core.Limited:
		opts = append(opts, core.WithLimit(job.Limit))
	}
	if job.Fair {
		opts = append(opts, core.WithFair())
	}
	if !job.Brief && h.rng.IntN(4) == 0 {
		opts = append(opts, core.WithoutRenewal())
	}
	r := h.recorder.beginAcquire(job.request)
	lease, err := h.locks.Acquire(ctx, job.Key, opts...)
	if err != nil {
		r.refused(err)
		time.Sleep(h.upTo(20 * time.Millisecond))
		return
	}
	r.acquired(lease)
	stop := context.AfterFunc(lease.Context(), func() {
		if errors.Is(context.Cause(lease.Context()), core.ErrLost) {
			r.markLost()
		}
	})
	last, careless := h.upTo(job.Hold), false
	if !job.Brief && h.rng.IntN(16) == 0 {
		last, careless = ttl/2+h.upTo(2*ttl), h.rng.IntN(2) == 0
	}
	for end := time.Now().Add(last); time.Now().Before(end) && (r.observe(lease) || careless); {
		time.Sleep(min(time.Until(end), ttl/10))
	}
	r.beginRelease()
	_ = lease.Release(context.Background())
	stop()
	r.endRelease()
}

func (h *workerLoop) upTo(d time.Duration) time.Duration {
	return time.Duration(h.rng.Int64N(int64(d))) + 1
}
