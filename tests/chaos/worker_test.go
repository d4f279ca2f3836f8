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

// workerEnv makes this test binary a worker: a process that uses locks as its order says.
const workerEnv = "LATCHKIT_CHAOS_WORKER"

// order is the first line of a worker's standard input. It works until that ends, and tells of its holds on standard output.
type order struct {
	Process string
	Backend string // redis, sentinel, cluster, redlock
	Addrs   []string
	TTL     time.Duration
	Seed    uint64
	Tasks   [][]task // of each goroutine, which picks among them
}

// task is a way to use a lock. Most holds last for Hold at the most; but for Brief ones some last for far longer.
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
	var o order
	if err := json.Unmarshal(text, &o); err != nil {
		return err
	}
	backend, closeClients := o.open()
	defer closeClients()
	locks, err := core.New(backend, core.WithTTL(o.TTL), core.WithLabel(o.Process))
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, lines)
		stop()
	}()

	told := &recorder{process: o.Process, out: out}
	var hands sync.WaitGroup
	for i, tasks := range o.Tasks {
		hands.Go(func() {
			h := hand{order: o, locks: locks, told: told, rng: rand.New(rand.NewPCG(o.Seed, uint64(i)))}
			for ctx.Err() == nil {
				h.use(ctx, tasks[h.rng.IntN(len(tasks))])
			}
		})
	}
	hands.Wait()
	limit, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	locks.Close(limit)
	return nil
}

// open returns the backend, and what closes its clients.
func (o order) open() (core.Backend, func()) {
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

// hand is one goroutine of a worker.
type hand struct {
	order
	locks *core.Locks
	told  *recorder
	rng   *rand.Rand
}

// use asks for a lock, and holds it for a time when it is granted. Some holders are careless: they go on when it is lost.
func (h *hand) use(ctx context.Context, job task) {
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
	r := h.told.asks(job.request)
	lease, err := h.locks.Acquire(ctx, job.Key, opts...)
	if err != nil {
		r.refused(err)
		time.Sleep(h.upTo(20 * time.Millisecond))
		return
	}
	r.got(lease)
	stop := context.AfterFunc(lease.Context(), func() {
		if errors.Is(context.Cause(lease.Context()), core.ErrLost) {
			r.loses()
		}
	})
	last, careless := h.upTo(job.Hold), false
	if !job.Brief && h.rng.IntN(16) == 0 {
		last, careless = ttl/2+h.upTo(2*ttl), h.rng.IntN(2) == 0
	}
	for end := time.Now().Add(last); time.Now().Before(end) && (r.sees(lease) || careless); {
		time.Sleep(min(time.Until(end), ttl/10))
	}
	r.leaves()
	_ = lease.Release(context.Background())
	stop()
	r.left()
}

func (h *hand) upTo(d time.Duration) time.Duration { return time.Duration(h.rng.Int64N(int64(d))) + 1 }
