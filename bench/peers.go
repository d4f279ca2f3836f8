package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"

	"github.com/latchkit/latchkit/core"
)

const (
	// lockTTL applies to every lock of every library.
	lockTTL = 30 * time.Second
	// retryDelay is how often the libraries that poll try again.
	retryDelay = time.Millisecond
)

const (
	latchkitName  = "latchkit"
	redislockName = "redislock"
	redsyncName   = "redsync"
	rueidisName   = "rueidislock"
	bareName      = "bare commands"
	pipelinedName = "bare, auto-pipelined"
	fencedName    = "bare, with a token"
)

var libraries = []string{latchkitName, redislockName, redsyncName, rueidisName}

// locker is a lock library. unlock gets what lock has returned, which is each library's own type.
type locker interface {
	lock(ctx context.Context, key string) (held any, err error)
	unlock(ctx context.Context, key string, held any) error
	close()
}

// setup is what a locker is opened for.
type setup struct {
	addr       string
	goroutines int
	waits      bool // a held lock is waited for until the context ends
}

// open sets a library up as README.md describes.
func (s setup) open(name string) locker {
	switch name {
	case latchkitName:
		rdb := redis.NewClient(&redis.Options{Addr: s.addr})
		return newLatchkit(core.Redis(rdb), s.waits, rdb)
	case redislockName:
		return newRedislock(s)
	case redsyncName:
		return newRedsync(s.waits, s.pooledClient())
	case rueidisName:
		return newRueidis(s)
	case bareName:
		rdb := s.pooledClient()
		return bareLocker{rdb, rdb}
	case pipelinedName:
		rdb := s.pooledClient()
		pipelined, err := rdb.AutoPipeline()
		check(err)
		return bareLocker{pipelined, rdb}
	case fencedName:
		return fencedLocker{s.pooledClient()}
	default:
		panic(fmt.Sprintf("unknown library %q", name))
	}
}

// pooledClient returns a client with a connection for each goroutine.
func (s setup) pooledClient() *redis.Client {
	return redis.NewClient(&redis.Options{Addr: s.addr, PoolSize: max(20, s.goroutines)})
}

// newLocks returns an engine with a client of its own, which lives as long as the process.
func newLocks(addr string, opts ...core.Option) *core.Locks {
	locks, err := core.New(core.Redis(redis.NewClient(&redis.Options{Addr: addr})), opts...)
	check(err)
	return locks
}

type latchkitLocker struct {
	locks   *core.Locks
	clients []redis.UniversalClient
}

func newLatchkit(backend core.Backend, waits bool, clients ...redis.UniversalClient) latchkitLocker {
	opts := []core.Option{core.WithTTL(lockTTL)}
	if waits {
		opts = append(opts, core.WithWait(core.Forever))
	}
	locks, err := core.New(backend, opts...)
	check(err)
	return latchkitLocker{locks, clients}
}

func (l latchkitLocker) lock(ctx context.Context, key string) (any, error) {
	return l.locks.Acquire(ctx, key)
}

func (latchkitLocker) unlock(ctx context.Context, _ string, held any) error {
	return held.(*core.Lease).Release(ctx)
}

func (l latchkitLocker) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()

	_ = l.locks.Close(ctx)
	for _, rdb := range l.clients {
		_ = rdb.Close()
	}
}

type redislockLocker struct {
	rdb    *redis.Client
	client *redislock.Client
	opts   *redislock.Options
}

func newRedislock(s setup) redislockLocker {
	l := redislockLocker{rdb: s.pooledClient()}
	l.client = redislock.New(l.rdb)
	if s.waits {
		l.opts = &redislock.Options{RetryStrategy: redislock.LinearBackoff(retryDelay)}
	}
	return l
}

func (l redislockLocker) lock(ctx context.Context, key string) (any, error) {
	return l.client.Obtain(ctx, key, lockTTL, l.opts)
}

func (redislockLocker) unlock(ctx context.Context, _ string, held any) error {
	return held.(*redislock.Lock).Release(ctx)
}

func (l redislockLocker) close() { _ = l.rdb.Close() }

type redsyncLocker struct {
	clients []*redis.Client
	sync    *redsync.Redsync
	opts    []redsync.Option
}

func newRedsync(waits bool, clients ...*redis.Client) redsyncLocker {
	var pools []redsyncredis.Pool
	for _, rdb := range clients {
		pools = append(pools, goredis.NewPool(rdb))
	}

	tries := 1
	if waits {
		tries = math.MaxInt32
	}
	return redsyncLocker{clients, redsync.New(pools...), []redsync.Option{
		redsync.WithExpiry(lockTTL), redsync.WithFailFast(true), redsync.WithTries(tries), redsync.WithRetryDelay(retryDelay),
	}}
}

func (l redsyncLocker) lock(ctx context.Context, key string) (any, error) {
	mutex := l.sync.NewMutex(key, l.opts...)
	return mutex, mutex.LockContext(ctx)
}

func (redsyncLocker) unlock(ctx context.Context, _ string, held any) error {
	ok, err := held.(*redsync.Mutex).UnlockContext(ctx)
	if err == nil && !ok {
		err = errors.New("redsync: not unlocked")
	}
	return err
}

func (l redsyncLocker) close() {
	for _, rdb := range l.clients {
		_ = rdb.Close()
	}
}

type rueidisLocker struct {
	locker rueidislock.Locker
	waits  bool
}

func newRueidis(s setup) rueidisLocker {
	l, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption:   rueidis.ClientOption{InitAddress: []string{s.addr}},
		KeyMajority:    1,
		NoLoopTracking: true,
		KeyValidity:    lockTTL,
		// This also bounds a single command, and the default of 20 ms is too short on a busy machine.
		TryNextAfter: time.Second,
	})
	check(err)
	return rueidisLocker{l, s.waits}
}

func (l rueidisLocker) lock(ctx context.Context, key string) (any, error) {
	take := l.locker.TryWithContext
	if l.waits {
		take = l.locker.WithContext
	}
	_, cancel, err := take(ctx, key)
	return cancel, err
}

func (rueidisLocker) unlock(_ context.Context, _ string, held any) error {
	held.(context.CancelFunc)()
	return nil
}

func (l rueidisLocker) close() { l.locker.Close() }
