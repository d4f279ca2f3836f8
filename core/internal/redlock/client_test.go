package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// lockOnce acquires and releases key.
func lockOnce(ctx context.Context, r *RedLock, key string, kind driver.Kind) error {
	h := hold(key)
	h.Kind = kind
	grant, err := r.Acquire(ctx, h)
	if err != nil {
		return err
	}

	h.Fence = grant.Fence
	if _, err = r.Extend(ctx, h); err != nil {
		return err
	}
	_, err = r.Release(ctx, h, driver.After{})
	return err
}

// With the default node timeout, concurrent callers must be able to open connections.
func TestRedis_SlowConnectionSetup(t *testing.T) {
	t.Parallel()
	for name, connect := range map[string]func(t *testing.T, s *redistest.Server) *redis.Client{
		"100 ms away": func(t *testing.T, s *redistest.Server) *redis.Client {
			proxy := s.Proxy(t)
			proxy.Latency(100 * time.Millisecond)
			return proxy.NewClient(func(o *redis.Options) { o.DB = 1 })
		},
		"credentials take 1 s": func(_ *testing.T, s *redistest.Server) *redis.Client {
			return s.NewClient(func(o *redis.Options) {
				o.CredentialsProvider = func() (string, string) { time.Sleep(time.Second); return "", "" }
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.StartN(t, 3)
			newOnServers(t, servers)

			// The timeouts are real, so a busy machine can miss one. Each try has new connections.
			eventually(t, func() error {
				var all []redis.UniversalClient
				for _, s := range servers {
					all = append(all, connect(t, s))
				}
				r, prefix := newEnrolled(t, Redis(all)), driver.NewOwner()

				errs := make([]error, 8)
				var callers sync.WaitGroup
				for i := range errs {
					callers.Go(func() { errs[i] = lockOnce(t.Context(), r, fmt.Sprint(prefix, i), driver.Exclusive) })
				}
				callers.Wait()

				key := driver.Key{Name: prefix}
				_, err := r.Inspect(t.Context(), key)
				return errors.Join(append(errs, err, r.ForceRelease(t.Context(), key))...)
			})
		})
	}
}

func TestRedis_FailsProbeOnlyIfServerIsDown(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	node := Redis([]redis.UniversalClient{server.Client()})[0].(*redisNode)
	await := func(what string, timeout time.Duration, want bool) {
		testwait.Until(t, what, func() bool {
			node.StartProbe()
			return node.FailsProbe(timeout) == want
		})
	}

	server.Pause()
	sentinel := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{server.Addr()}})
	defer sentinel.Close()
	viaSentinel := Redis([]redis.UniversalClient{sentinel})[0].(*redisNode)
	if viaSentinel.StartProbe(); viaSentinel.FailsProbe(0) {
		t.Error("a hung sentinel counts as a hung master")
	}
	await("a hung server fails a probe", 0, true)

	server.Resume()
	await("the server passes a probe", 0, false)
	server.Kill()
	await("a refused connection counts at once", time.Hour, true)
}

// backUp does what redis-cli --rdb does to a server: it attaches as its first replica.
func backUp(t *testing.T, s *redistest.Server) {
	t.Helper()
	rdb := s.Client()
	replicationID := func() string { return rdb.InfoMap(t.Context(), "replication").Item("Replication", "master_replid") }
	before := replicationID()

	conn, err := net.Dial("tcp", s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("SYNC\r\n")); err != nil {
		t.Fatal(err)
	}

	eventually(t, func() error {
		if replicationID() == before {
			return errors.New("the replication ID has not changed")
		}
		return nil
	})
}

func TestRedis_BackupIsNoDataLoss(t *testing.T) {
	t.Parallel()
	for name, olderVersion := range map[string]bool{"enrolled by this version": false, "enrolled without a run ID": true} {
		t.Run(name, func(t *testing.T) {
			servers := redistest.StartN(t, 3)
			if olderVersion {
				for _, s := range servers {
					rdb := s.Client()
					id := rdb.InfoMap(t.Context(), "replication").Item("Replication", "master_replid")
					rdb.Set(t.Context(), markerKey, id+" EPOCH enrolled", 0)
				}
			}
			r := newOnServers(t, servers)

			backUp(t, servers[0])
			backUp(t, servers[1])
			for _, process := range []*RedLock{r, newOnServers(t, servers)} {
				if err := lockOnce(t.Context(), process, "k", driver.Exclusive); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// A backup must not erase the evidence that a node may have lost data.
func TestRedis_BackupAfterDataLoss(t *testing.T) {
	t.Parallel()
	demoteAndPromote := func(t *testing.T, s *redistest.Server) {
		rdb := s.Client()
		rdb.Do(t.Context(), "REPLICAOF", "127.0.0.1", silentMaster(t))
		rdb.Do(t.Context(), "REPLICAOF", "NO", "ONE")
	}
	for name, loseData := range map[string]func(t *testing.T, s *redistest.Server){
		"promotion": demoteAndPromote,
		"promotion and reset statistics": func(t *testing.T, s *redistest.Server) {
			demoteAndPromote(t, s)
			s.Client().ConfigResetStat(t.Context())
		},
		"restart from a snapshot": func(t *testing.T, s *redistest.Server) {
			s.Client().Save(t.Context())
			s.Kill()
			s.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := redistest.Start(t)
			node := Redis([]redis.UniversalClient{s.Client()})[0]
			seen, err := node.Recall(t.Context())
			if err = cmp.Or(err, node.Enrol(t.Context(), seen, 0)); err != nil {
				t.Fatal(err)
			}

			loseData(t, s)
			backUp(t, s)
			if s.Client().Exists(t.Context(), markerKey).Val() != 1 {
				t.Fatal("the marker is gone, so this tests nothing")
			}
			if _, err := node.Acquire(t.Context(), hold("k")); !errors.Is(err, ErrForgot) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// commandHook calls a function with each command before it is sent.
type commandHook func(ctx context.Context, cmd redis.Cmder)

func (h commandHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h commandHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h(ctx, cmd)
		return next(ctx, cmd)
	}
}

func (h commandHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			h(ctx, cmd)
		}
		return next(ctx, cmds)
	}
}

// prefixKeys returns a hook that puts prefix(ctx) before the keys of the commands that locks use.
func prefixKeys(prefix func(ctx context.Context) string) commandHook {
	return func(ctx context.Context, cmd redis.Cmder) {
		var keys []any
		switch args := cmd.Args(); cmd.Name() {
		case "get", "set", "pttl", "exists", "type":
			keys = args[1:2]
		case "mget", "del":
			keys = args[1:]
		case "eval", "evalsha":
			n, _ := strconv.Atoi(fmt.Sprint(args[2]))
			keys = args[3 : 3+n]
		}
		for i, key := range keys {
			keys[i] = prefix(ctx) + fmt.Sprint(key)
		}
	}
}

func TestRedis_HookPrefixesKeys(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 3)
	all := clients(servers)
	for _, rdb := range all {
		rdb.AddHook(prefixKeys(func(context.Context) string { return "a:" }))
	}
	r := newEnrolled(t, Redis(all), WithNodeTimeout(time.Second))

	if err := lockOnce(t.Context(), r, "k", driver.Shared); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Acquire(t.Context(), hold("held")); err != nil {
		t.Fatal(err)
	}
	for _, s := range servers {
		rdb := s.Client()
		eventually(t, func() error { return rdb.Get(t.Context(), "a:held").Err() })
		if rdb.Exists(t.Context(), "held").Val() != 0 {
			t.Error("the lock is also stored without the prefix")
		}
	}

	// Data loss is still detected.
	for _, s := range servers[:2] {
		s.Client().FlushAll(t.Context())
	}
	if _, err := r.Acquire(t.Context(), hold("other")); !errors.Is(err, driver.ErrUnavailable) {
		t.Errorf("after two nodes were flushed: %v", err)
	}
}

type tenantKey struct{}

func TestRedis_HookThatReadsContextIsRefused(t *testing.T) {
	t.Parallel()
	all := clients(redistest.StartN(t, 3))
	for _, rdb := range all {
		rdb.AddHook(prefixKeys(func(ctx context.Context) string {
			tenant, _ := ctx.Value(tenantKey{}).(string)
			return tenant
		}))
	}
	r := newEnrolled(t, Redis(all), WithNodeTimeout(time.Second))

	if _, err := r.Acquire(context.WithValue(t.Context(), tenantKey{}, "a:"), hold("k")); !errors.Is(err, driver.ErrInvalidOption) {
		t.Errorf("got %v", err)
	}
}

func TestRedis_HookSeesNoSecrets(t *testing.T) {
	t.Parallel()
	h := hold("k")
	const result = "card 4242"

	var commands atomic.Int64
	var all []redis.UniversalClient
	for _, s := range redistest.StartN(t, 3) {
		rdb := s.NewClient(func(o *redis.Options) { o.ContextTimeoutEnabled, o.MaxRetries = true, -1 })
		rdb.AddHook(commandHook(func(_ context.Context, cmd redis.Cmder) {
			commands.Add(1)
			if text := cmd.String(); strings.Contains(text, h.Owner[:signatureDigits]) || strings.Contains(text, result) {
				t.Errorf("the hook sees %s", text)
			}
		}))
		all = append(all, rdb)
	}
	r := newEnrolled(t, Redis(all), WithNodeTimeout(time.Second))
	commands.Store(0)

	mustAcquire(t, r, &h)
	if _, err := r.Extend(t.Context(), h); err != nil {
		t.Error(err)
	}
	if _, err := r.Release(t.Context(), h, driver.After{Keep: time.Minute, Result: []byte(result)}); err != nil {
		t.Error(err)
	}
	if commands.Load() == 0 {
		t.Error("the hook saw no command")
	}
}

func TestRedis_WrappedClients(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 3)
	var wrapped []redis.UniversalClient
	for _, rdb := range clients(servers) {
		wrapped = append(wrapped, struct{ redis.UniversalClient }{rdb})
	}
	r := newEnrolled(t, Redis(wrapped), WithNodeTimeout(time.Second))

	h := hold("k")
	mustAcquire(t, r, &h)
	mustRefuse(t, newOnServers(t, servers))
	if _, err := r.Release(t.Context(), h, driver.After{}); err != nil {
		t.Error(err)
	}

	if err := New(Redis(append(wrapped[:2:2], servers[0].Client()))).Check(); !errors.Is(err, driver.ErrInvalidOption) {
		t.Errorf("one server twice: %v", err)
	}
	for _, s := range servers[:2] {
		s.Client().FlushAll(t.Context())
	}
	if _, err := r.Acquire(t.Context(), hold("other")); !errors.Is(err, driver.ErrUnavailable) {
		t.Errorf("after two nodes were flushed: %v", err)
	}
}
