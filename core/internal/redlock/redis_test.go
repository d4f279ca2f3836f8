package redlock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/storetest"
)

// heldBy returns an error unless all servers have k in h's name.
func heldBy(t *testing.T, servers []*redistest.Server, h driver.Hold) error {
	for _, s := range servers {
		rdb := s.Client()
		value, err := rdb.Get(t.Context(), "k").Result()
		_ = rdb.Close()
		if !strings.Contains(value, h.Owner) {
			return fmt.Errorf("%v does not have it: %q, %w", s, value, err)
		}
	}
	return nil
}

func TestRedis_DeadNodesReportCause(t *testing.T) {
	t.Parallel()
	dead := redistest.StartN(t, 3)
	for _, s := range dead {
		s.Kill()
	}
	_, err := newOnServers(t, dead).Acquire(t.Context(), hold("k"))
	var refused *net.OpError
	if !errors.Is(err, driver.ErrUnavailable) || !errors.As(err, &refused) || strings.Contains(err.Error(), "lost its data") {
		t.Error(err)
	}
}

// The servers lose their data one after another, in each possible way, while a lock is held.
func TestRedis_RollingDataLoss(t *testing.T) {
	t.Parallel()
	for name, loseData := range map[string]func(t *testing.T, s *redistest.Server){
		"restart": func(_ *testing.T, s *redistest.Server) { s.Kill(); s.Restart() },
		"flush":   func(t *testing.T, s *redistest.Server) { s.Client().FlushAll(t.Context()) },
		"snapshot": func(t *testing.T, s *redistest.Server) { // it brings the marker back
			s.Client().ConfigSet(t.Context(), "save", "3600 1")
			s.Client().Del(t.Context(), "k")
			s.Client().Save(t.Context())
			s.Kill()
			s.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.StartN(t, 3)
			r, rival := newOnServers(t, servers), newOnServers(t, servers)
			h := hold("k")
			grant, err := r.Acquire(t.Context(), h)
			if err != nil {
				t.Fatal(err)
			}
			h.Fence = grant.Fence
			for _, s := range servers {
				eventually(t, func() error {
					_, err := r.Extend(t.Context(), h)
					return errors.Join(err, heldBy(t, servers, h))
				})
				loseData(t, s)
				if err := attempt(rival); err == nil {
					t.Fatal("a rival has it")
				}
				if _, err := r.Extend(t.Context(), h); err != nil {
					t.Fatal(err)
				}
				eventually(t, func() error { // otherwise the last loss would look like a first start
					other := hold("other")
					_, _ = rival.Acquire(t.Context(), other) // this detects the loss
					_, _ = rival.Release(t.Context(), other, driver.After{})
					for _, m := range r.nodes {
						if seen, err := m.Recall(t.Context()); err != nil || !seen.Enrolled {
							return fmt.Errorf("%s: %+v, %w", m.Name(), seen, err)
						}
					}
					return nil
				})
			}
			if _, err := r.Release(t.Context(), h, driver.After{}); err != nil {
				t.Error(err)
			}
			var quarantine *driver.QuarantineError
			eventually(t, func() error {
				if err := attempt(rival); !errors.As(err, &quarantine) {
					return fmt.Errorf("got %w, want a quarantine", err)
				}
				return nil
			})
		})
	}
}

// A promoted replica has its master's marker, but perhaps not its latest locks.
func TestRedis_PromotedReplicaCountsAsDataLoss(t *testing.T) {
	t.Parallel()
	set, others := redistest.StartSentinel(t, 1, 3), redistest.StartN(t, 2)
	nodes := Redis(append(clients(others), set.Client()))
	newEnrolled(t, nodes, WithNodeTimeout(time.Second))
	last := nodes[2]
	if seen, err := last.Recall(t.Context()); err != nil || !seen.Enrolled {
		t.Fatalf("Recall returned %+v, %v; want Enrolled", seen, err)
	}
	set.Failover(t)
	eventually(t, func() error {
		h := hold("k")
		_, err := last.Acquire(t.Context(), h)
		_, _ = last.Release(t.Context(), h, driver.After{})
		if !errors.Is(err, ErrForgot) {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
}

// A node has a second store for its marker, which also dials in the background.
func TestRedis_CloseWaitsForSentinelDials(t *testing.T) {
	t.Parallel()
	const distance = 100 * time.Millisecond
	set := redistest.StartSentinel(t, 0, 1)
	master := set.Master().Addr()

	// start returns a node whose pool has a connection. The node's own dials of the master call delay.
	start := func(t testing.TB, delay func()) (_ Node, dialed *atomic.Bool) {
		var isWarm atomic.Bool
		dialed = new(atomic.Bool)
		rdb := set.NewClient(func(o *redis.FailoverOptions) {
			o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == master && isWarm.Load() {
					delay()
					defer dialed.Store(true)
				}
				return new(net.Dialer).DialContext(ctx, network, addr)
			}
		})
		// In go-redis 9.24, commands and pipelines have separate pools.
		storetest.Must(t, rdb.Ping(t.Context()).Err())
		_, err := rdb.Pipelined(t.Context(), func(p redis.Pipeliner) error { return p.Ping(t.Context()).Err() })
		storetest.Must(t, err)
		isWarm.Store(true)

		node := Redis([]redis.UniversalClient{rdb})[0]
		_, err = node.Recall(t.Context())
		storetest.Must(t, err)
		return node, dialed
	}

	storetest.RunConcurrently(t, storetest.TimedTests{
		"a slow dial": func(t testing.TB) {
			node, dialed := start(t, func() { time.Sleep(distance) })
			storetest.Must(t, node.Close())
			if !dialed.Load() {
				t.Error("Close has returned before the dial ended")
			}
		},
		"the dials of both stores hang": func(t testing.TB) {
			node, _ := start(t, func() { <-t.Context().Done() })
			if _, err := node.Acquire(t.Context(), hold(driver.NewOwner())); !errors.Is(err, ErrForgot) {
				t.Fatalf("Acquire returned %v, want ErrForgot from a node that was never enrolled", err)
			}
			storetest.Within(t, 950*time.Millisecond, func() { storetest.Must(t, node.Close()) }) // one wait, not two
		},
	})
}

// replicatedNode is a node that consists of two servers, one of which is the master, plus two more nodes.
type replicatedNode struct {
	*testing.T
	one, two *redistest.Server
	others   []*redistest.Server
	master   atomic.Pointer[redistest.Server]
	maxTTL   time.Duration
}

func newReplicatedNode(t *testing.T, maxTTL time.Duration) *replicatedNode {
	servers := redistest.StartN(t, 4)
	p := &replicatedNode{T: t, one: servers[0], two: servers[1], others: servers[2:], maxTTL: maxTTL}
	for _, s := range servers[:2] {
		s.Client().ConfigSet(t.Context(), "repl-diskless-sync-delay", "0")
	}
	p.promote(p.one)
	return p
}

func (p *replicatedNode) follow(s, whom *redistest.Server) {
	rdb := s.Client()
	rdb.Do(p.Context(), "REPLICAOF", "127.0.0.1", strconv.Itoa(whom.Port()))
	eventually(p.T, func() error {
		if status := rdb.InfoMap(p.Context(), "replication").Item("Replication", "master_link_status"); status != "up" {
			return fmt.Errorf("the link of a replica is %q", status)
		}
		return nil
	})
}

// cutOff stops the replication to s.
func (p *replicatedNode) cutOff(s *redistest.Server) {
	s.Client().Do(p.Context(), "REPLICAOF", "127.0.0.1", silentMaster(p.T))
}

func (p *replicatedNode) promote(s *redistest.Server) { // as Sentinel does
	s.Client().Do(p.Context(), "REPLICAOF", "NO", "ONE")
	if old := p.master.Swap(s); old != nil {
		old.Client().ClientKillByFilter(p.Context(), "TYPE", "normal", "SKIPME", "yes")
	}
}

func (p *replicatedNode) redlock() *RedLock {
	set := p.one.NewClient(func(o *redis.Options) {
		o.Dialer = func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("tcp", p.master.Load().Addr())
		}
	})
	return newEnrolled(p.T, Redis(append([]redis.UniversalClient{set}, clients(p.others)...)), WithNodeTimeout(time.Second), WithMaxTTL(p.maxTTL))
}

func (p *replicatedNode) hold(key string) driver.Hold {
	h := hold(key)
	h.TTL = min(h.TTL, p.maxTTL)
	return h
}

// grants waits until the pair's quarantine is over for each of them.
func (p *replicatedNode) grants(rs ...*RedLock) {
	h := p.hold("other")
	eventually(p.T, func() error {
		for _, r := range rs {
			if a := r.acquireAt(p.Context(), r.nodes[0], h); a.err != nil {
				return a.err
			}
		}
		_, err := rs[0].nodes[0].Release(p.Context(), h, driver.After{})
		return err
	})
}

// The pair loses a lock that is held at it and at one other node.
func TestRedis_FailbackCountsAsDataLoss(t *testing.T) {
	t.Parallel()
	for name, loseData := range map[string]func(p *replicatedNode, first, second *RedLock, hold func()){
		// It has the new master's marker by following it.
		"its former master, promoted again": func(p *replicatedNode, first, second *RedLock, hold func()) {
			p.follow(p.two, p.one)
			p.promote(p.two)
			p.follow(p.one, p.two)
			p.grants(first, second)
			p.cutOff(p.one)
			hold()
			p.promote(p.one)
		},
		// It has its own marker still.
		"its former master, which never reached the new one": func(p *replicatedNode, first, _ *RedLock, hold func()) {
			p.follow(p.two, p.one)
			p.promote(p.two)
			p.cutOff(p.one)
			p.grants(first)
			hold()
			p.promote(p.one)
		},
		// Its new replica clears master_replid2, the trace of its promotion.
		"its former master, with a replica": func(p *replicatedNode, first, second *RedLock, hold func()) {
			p.one.Client().ConfigSet(p.Context(), "repl-backlog-ttl", "1")
			p.follow(p.two, p.one)
			p.promote(p.two)
			eventually(p.T, func() error {
				if active := p.one.Client().InfoMap(p.Context(), "replication").Item("Replication", "repl_backlog_active"); active != "0" {
					return errors.New("the former master has its backlog still")
				}
				return nil
			})
			p.cutOff(p.one)
			p.grants(first, second)
			hold()
			p.promote(p.one)
			p.follow(p.two, p.one)
		},
		"a replica that may not write at first": func(p *replicatedNode, _, second *RedLock, hold func()) {
			p.follow(p.two, p.one)
			p.grants(second)
			eventually(p.T, func() error { // the marker, too
				if n := p.one.Client().Wait(p.Context(), 1, time.Second).Val(); n != 1 {
					return errors.New("the replica is behind")
				}
				return nil
			})
			p.cutOff(p.two)
			hold()
			p.two.Client().ConfigSet(p.Context(), "min-replicas-to-write", "1")
			p.promote(p.two)
			<-second.startProbe(0).done
			p.follow(p.one, p.two)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newReplicatedNode(t, 2*time.Second)
			first, second := p.redlock(), p.redlock()
			loseData(p, first, second, func() {
				h := p.hold("k")
				first.nodes[2].identified.Store(false) // it is held at two nodes only
				eventually(t, func() error {
					_, err := first.Acquire(t.Context(), h)
					return err
				})
				p.others[0].Client().Expire(t.Context(), "k", time.Hour) // as renewals would, however slow the test is
			})
			if _, err := second.Acquire(t.Context(), p.hold("k")); err == nil {
				t.Error("two holders: a server that had lost the first lock was counted")
			}
		})
	}
}

func TestRedis_ScriptFlushIsNoDataLoss(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 3)
	r := newOnServers(t, servers)
	time.Sleep(minProbeInterval) // so that the next call is not within minProbeInterval
	for _, s := range servers {
		s.Client().ScriptFlush(t.Context())
	}
	h := hold("k")
	if _, err := r.Acquire(t.Context(), h); err != nil {
		t.Error(err)
	}
}

func TestRedis_InvalidNodes(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 3)
	twice := clients([]*redistest.Server{servers[0], servers[1], servers[0]})
	for name, nodes := range map[string][]redis.UniversalClient{
		"nil":            append(clients(servers[:2]), nil),
		"a nil client":   append(clients(servers[:2]), (*redis.Client)(nil)),
		"a Cluster":      append(clients(servers[:2]), redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{servers[2].Addr()}})),
		"a server twice": twice,
	} {
		if err := New(Redis(nodes)).Check(); !errors.Is(err, driver.ErrInvalidOption) {
			t.Errorf("%s: Check returned %v, want ErrInvalidOption", name, err)
		}
	}

}

// A duplicate that is down passes the check, but gets no second vote when it returns.
func TestRedis_DuplicateThatWasDown(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 3)
	newOnServers(t, servers) // so that no quarantine hides the second vote
	twice := servers[0].Proxy(t)
	twice.Refuse()
	r := newEnrolled(t, Redis([]redis.UniversalClient{twice.NewClient(nil), servers[1].Client(), twice.NewClient(nil)}))

	twice.Restore()
	servers[1].Kill()
	eventually(t, func() error {
		if err := r.Check(); !errors.Is(err, driver.ErrInvalidOption) {
			return fmt.Errorf("the duplicate is not detected: %w", err)
		}
		return nil
	})
	if err := attempt(r); !errors.Is(err, driver.ErrUnavailable) {
		t.Errorf("one server of two: %v", err)
	}
}

func TestRedis_DocumentedACL(t *testing.T) {
	t.Parallel()
	documented := func(page, pattern string) string {
		text, err := os.ReadFile("../../../docs/" + page)
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s has no match for %q: %v", page, pattern, err)
		}
		return string(match[1])
	}
	servers := redistest.StartN(t, 3)
	allow := func(rights string) {
		for _, s := range servers {
			s.SetUser("locks", strings.Fields(rights)...)
		}
	}
	allow(documented("redis.md", `(?m)^ACL SETUSER locks (on .*)$`))
	var all []redis.UniversalClient
	for _, s := range servers {
		all = append(all, s.NewClient(func(o *redis.Options) { o.Username, o.Password = "locks", "secret" }))
	}
	r := New(Redis(all), WithNodeTimeout(time.Second))
	_ = r.Check()
	acquire := func() error {
		h := hold("k")
		h.Key.Prefix = "shop:lock:"
		_, err := r.Acquire(t.Context(), h)
		_, _ = r.Release(t.Context(), h, driver.After{})
		return err
	}
	if err := acquire(); !errors.Is(err, driver.ErrDenied) {
		t.Errorf("got %v", err)
	}
	allow(documented("redlock.md", "A node of a RedLock also needs `(.*)`"))
	eventually(t, acquire)
}

func TestRedis_LeavesKeyThatIsNoLock(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 3)
	r := newOnServers(t, servers)
	for _, s := range servers[:2] {
		s.Client().RPush(t.Context(), "k", "a list")
	}
	h := hold("k")
	h.TTL = time.Minute
	if _, err := r.Acquire(t.Context(), h); !errors.Is(err, driver.ErrConflict) || errors.Is(err, driver.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
	eventually(t, func() error { // the third has granted it
		if value := servers[2].Client().Get(t.Context(), "k").Val(); value != "" {
			return fmt.Errorf("%.30q is left", value)
		}
		return nil
	})
	if err := r.ForceRelease(t.Context(), driver.Key{Name: "k"}); !errors.Is(err, driver.ErrConflict) {
		t.Errorf("got %v", err)
	}
	for _, s := range servers[:2] {
		if n := s.Client().LLen(t.Context(), "k").Val(); n != 1 {
			t.Errorf("%v has %d", s, n)
		}
	}
}

// A node that loses its data between the grant and the check does not count as holding the lock.
func TestRedis_DataLossDuringQuarantineCheck(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	forgets := &flushBeforeEval{server: server.Client()}
	rdb := server.NewClient(func(o *redis.Options) { o.ContextTimeoutEnabled, o.MaxRetries = true, -1 })
	rdb.AddHook(forgets)
	node := Redis([]redis.UniversalClient{rdb})[0]
	seen, err := node.Recall(t.Context())
	if err == nil {
		err = node.Enrol(t.Context(), seen, time.Minute)
	}
	if err != nil {
		t.Fatal(err)
	}
	var quarantine *driver.QuarantineError
	if _, err := node.Acquire(t.Context(), hold("k")); !errors.As(err, &quarantine) || quarantine.RetryAfter < 50*time.Second {
		t.Fatalf("got %v, want a quarantine of a minute", err)
	}
	forgets.now = true
	if _, err := node.Acquire(t.Context(), hold("other")); err == nil {
		t.Error("it granted a lock that it has lost")
	}
}

// flushBeforeEval is a hook that flushes the server before each EVAL.
type flushBeforeEval struct {
	server *redis.Client
	now    bool
}

func (f *flushBeforeEval) DialHook(next redis.DialHook) redis.DialHook { return next }
func (f *flushBeforeEval) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
func (f *flushBeforeEval) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if f.now && cmd.Name() == "eval" {
			f.server.FlushAll(ctx)
		}
		return next(ctx, cmd)
	}
}

// All nodes count up from the same token, as they do after a clock was ahead.
func TestRedis_ReadersGetDistinctFences(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 3)
	ahead := time.Now().Add(time.Hour).UnixMicro()
	var rotated []*RedLock
	var nameless []redis.UniversalClient
	for i, s := range servers {
		s.Client().Set(t.Context(), "latchkit~fence", ahead, 0)
		rotated = append(rotated, newOnServers(t, slices.Concat(servers[i:], servers[:i])))
		rdb := redis.NewClient(&redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", s.Addr()) }})
		t.Cleanup(func() { rdb.Close() })
		nameless = append(nameless, rdb)
	}
	t.Run("nodes in any order", func(t *testing.T) { readAtOnce(t, ahead, rotated...) })
	t.Run("nodes of one name", func(t *testing.T) {
		readAtOnce(t, ahead, newEnrolled(t, Redis(nameless), WithNodeTimeout(time.Second)))
	})
}

// readAtOnce starts concurrent readers, each of which must get its own token above ahead.
func readAtOnce(t *testing.T, ahead int64, processes ...*RedLock) {
	var fences sync.Map
	var readers sync.WaitGroup
	for i := range 12 {
		readers.Go(func() {
			for range 30 {
				h := hold("k")
				h.Kind = driver.Shared
				grant, err := processes[i%len(processes)].Acquire(t.Context(), h)
				if _, twice := fences.Swap(grant.Fence, true); twice || err != nil || grant.Fence <= ahead {
					t.Errorf("fence %d after %d, given twice: %v, %v", grant.Fence, ahead, twice, err)
					return
				}
			}
		})
	}
	readers.Wait()
}
