package redlock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

const (
	// shortMaxTTL is a maximum TTL that a test can wait out.
	shortMaxTTL = time.Second
	// fullQuarantine is the least that a quarantine lasts by default.
	fullQuarantine = DefaultMaxTTL + DefaultMaxTTL/50
)

// awaitOldRestart waits until s has provably been running for longer than a quarantine. Its uptime
// has whole seconds.
func awaitOldRestart(t testing.TB, s *redistest.Server) {
	t.Helper()
	rdb := s.Client()
	eventually(t, func() error {
		uptime, _ := strconv.Atoi(rdb.InfoMap(t.Context(), "server").Item("Server", "uptime_in_seconds"))
		if time.Duration(uptime-1)*time.Second <= shortMaxTTL {
			return fmt.Errorf("an uptime of %d s", uptime)
		}
		return nil
	})
}

// enrolRecorder is a Node that records the quarantine with which it was last enrolled.
type enrolRecorder struct {
	Node
	quarantine time.Duration
}

func (n *enrolRecorder) Enrol(ctx context.Context, seen Memory, quarantine time.Duration) error {
	n.quarantine = quarantine
	return n.Node.Enrol(ctx, seen, quarantine)
}

func recordEnrolment(nodes []Node) []Node {
	for i, n := range nodes {
		nodes[i] = &enrolRecorder{Node: n}
	}
	return nodes
}

func lastQuarantine(n Node) time.Duration { return n.(*enrolRecorder).quarantine }

// Two of three nodes restart while no lock is taken, and the next lock comes much later.
func TestQuarantine_EndsWhileIdle(t *testing.T) {
	t.Parallel()
	for name, kind := range map[string]driver.Kind{"exclusive": driver.Exclusive, "shared": driver.Shared} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redistest.RetryIfStarved(t, func(t testing.TB) {
				servers := redistest.StartN(t, 3)
				r := newOnServers(t, servers, WithMaxTTL(shortMaxTTL))
				for _, s := range servers[:2] {
					s.Restart()
				}
				awaitOldRestart(t, servers[1])

				h := hold("k")
				h.Kind, h.TTL = kind, shortMaxTTL
				if _, err := r.Acquire(t.Context(), h); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Each node has restarted long ago. One that may have lost a lock since then gets a full quarantine.
func TestQuarantine_CountsFromLatestLoss(t *testing.T) {
	t.Parallel()
	type commands [][]any
	cases := []struct {
		name string
		then commands
	}{
		{"a restart alone", nil},
		{"FLUSHALL", commands{{"FLUSHALL"}}},
		{"FLUSHDB", commands{{"FLUSHDB"}}},
		{"SWAPDB", commands{{"SWAPDB", 0, 1}}},
		{"DEL", commands{{"DEL", markerKey, "k"}}},
		{"UNLINK", commands{{"UNLINK", markerKey, "k"}}},
		{"a reset of the statistics", commands{{"FLUSHALL"}, {"CONFIG", "RESETSTAT"}}},
		{"a promotion", commands{{"REPLICAOF", "127.0.0.1", silentMaster(t)}, {"REPLICAOF", "NO", "ONE"}}},
		{"eviction", commands{
			{"CONFIG", "SET", "maxmemory-policy", "allkeys-random"}, {"CONFIG", "SET", "maxmemory", 1}, {"CONFIG", "SET", "maxmemory", 0},
		}},
	}
	run := func(s *redistest.Server, all commands) {
		rdb := s.Client()
		for _, command := range all {
			if err := rdb.Do(t.Context(), command...).Err(); err != nil {
				t.Fatalf("running %v: %v", command, err)
			}
		}
	}

	// The last server keeps running, so that this is not a first start.
	servers := redistest.StartN(t, len(cases)+1, redistest.WithPersistence())
	nodes := recordEnrolment(Redis(clients(servers)))
	r := newEnrolled(t, nodes, WithNodeTimeout(time.Second), WithMaxTTL(shortMaxTTL))
	for _, s := range servers[:len(cases)] {
		// The restart replays this DEL, which must not count as a later loss.
		run(s, commands{{"EVAL", "redis.call('SET', KEYS[1], '') return redis.call('DEL', KEYS[1])", 1, "k"}})
		s.Restart()
	}
	awaitOldRestart(t, servers[len(cases)-1])
	for i, c := range cases {
		run(servers[i], c.then)
	}

	if err := r.Check(); err != nil {
		t.Fatal(err)
	}
	for i, c := range cases {
		got := lastQuarantine(nodes[i])
		if c.then == nil && got != 0 {
			t.Errorf("after %s: a quarantine of %v, want none", c.name, got)
		} else if c.then != nil && got < shortMaxTTL {
			t.Errorf("after %s: a quarantine of %v, want a full one", c.name, got)
		}
	}
}

func TestQuarantine_RecentRestartLeavesTheRest(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 3)
	newOnServers(t, servers)

	restarted := time.Now()
	servers[0].Restart()
	awaitOldRestart(t, servers[0])
	nodes := recordEnrolment(Redis(clients(servers)))
	newEnrolled(t, nodes, WithNodeTimeout(time.Second))

	if got := lastQuarantine(nodes[0]); got >= fullQuarantine || time.Since(restarted)+got < fullQuarantine {
		t.Errorf("a quarantine of %v, %v after the restart", got, time.Since(restarted))
	}
}

// An address is moved to an empty server that has been running for long, so its uptime misleads.
func TestQuarantine_AddressMovesToOlderServer(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 5)
	first, spares, others := servers[0], servers[1:3], servers[3:]
	awaitOldRestart(t, spares[0])
	awaitOldRestart(t, spares[1])

	var target atomic.Pointer[redistest.Server]
	target.Store(first)
	newNodes := func() []Node {
		moving := first.NewClient(func(o *redis.Options) {
			o.Dialer = func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", target.Load().Addr()) }
		})
		return recordEnrolment(Redis(append([]redis.UniversalClient{moving}, clients(others)...)))
	}

	nodes := newNodes()
	r := newEnrolled(t, nodes, WithNodeTimeout(time.Second))
	seen := time.Now()
	err := r.Check()
	target.Swap(spares[0]).Kill()
	if err = errors.Join(err, r.Check()); err != nil {
		t.Fatal(err)
	}
	if got := lastQuarantine(nodes[0]); time.Since(seen)+got < fullQuarantine {
		t.Errorf("a process that has just seen the former server: a quarantine of %v", got)
	}

	target.Swap(spares[1]).Kill()
	nodes = newNodes()
	newEnrolled(t, nodes, WithNodeTimeout(time.Second), WithStrictRestart())
	if got := lastQuarantine(nodes[0]); got < fullQuarantine {
		t.Errorf("a new process with WithStrictRestart: a quarantine of %v", got)
	}
}
