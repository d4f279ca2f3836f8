package chaos

import (
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// row is a fault and what must come of it.
type row struct {
	name    string
	fault   string // in words
	servers setup
	must    outcome
	strike  func(a *arena) // brings the fault and takes it back
}

// outcome is what must come of a fault.
type outcome string

const (
	// excluded: leases that have not ended never overlap.
	excluded outcome = "excluded"
	// fenced: the lock can be forgotten by its server. A second holder may come in; the first is told by its next renewal, and has
	// the smaller fence.
	fenced outcome = "not excluded; told and fenced"
	// onlyFenced: the same, but the first is not told when the second has gone by its next renewal, and a majority of nodes has its hold
	// then: its acquire may have reached some of them late.
	onlyFenced outcome = "not excluded; fenced, and told unless the second has gone by then"
)

// rows is the table of faults.
var rows = []row{
	{"redis/client-stopped", "a client is stopped (SIGSTOP) and goes on", oneServer, excluded, stopClient},
	{"redis/replies-lost", "the server does what it is asked, and its replies are lost", proxied, excluded, cutReplies},
	{"redis/restart", "the server is killed and restarts with its memory (appendfsync always)", durable, excluded, restart},
	{"redis/aof-torn", "the same with an AOF torn at its end", durable, fenced, tearAOF},
	{"redis/commands", "CLIENT PAUSE, CLIENT KILL, SCRIPT FLUSH, maxclients, REPLICAOF, an ACL without a command", oneServer, excluded, commands},
	{"redis/out-of-memory", "maxmemory, with writes refused (OOM)", oneServer, excluded, outOfMemory},
	{"redis/disk-full", "the disk is full (MISCONF)", smallDisk, excluded, fillDisk},
	{"redis/deleted", "FLUSHALL, and keys evicted at maxmemory", oneServer, fenced, deleteKeys},
	{"redis/clock-ahead", "its clock jumps ahead by 31 s, and back", faketime, fenced, clockAhead},

	{"sentinel/failover", "failover while the replica lags", sentinels, fenced, failover},
	{"cluster/migration", "the slot of a key moves", clusterOf(0), excluded, migrate},
	{"cluster/node-lost", "a node is killed and its replica, which lags, takes over", clusterOf(1), fenced, loseNode},

	{"redlock/forget", "all nodes restart empty or are flushed, one after the other", redLock, excluded, forgetNodes},
	{"redlock/clock-ahead", "the clocks of 2 of 5 nodes jump ahead by 31 s", redLock, onlyFenced, nodesAhead},
}

const (
	ttl = 800 * time.Millisecond
	// failoverTTL is longer than a failover takes, so that leases are live when another server takes over.
	failoverTTL = 5 * time.Second
	// redLockTTL gives the nodes, which are told to answer within a quarter of it, more time on a machine that is busy.
	redLockTTL, redLockMaxTTL = 1600 * time.Millisecond, 2 * time.Second
)

// setup starts the servers of an arena.
type setup func(a *arena)

func start(a *arena, opts ...redistest.Option) {
	a.servers = []*redistest.Server{redistest.Start(a.TB, opts...)}
	a.order.Addrs = []string{a.servers[0].Addr()}
}

func oneServer(a *arena) { start(a) }
func durable(a *arena)   { start(a, redistest.WithPersistence()) }
func faketime(a *arena)  { start(a, redistest.WithFaketime("+0")) }

func proxied(a *arena) {
	start(a)
	a.proxy = a.servers[0].Proxy(a.TB)
	a.order.Addrs = []string{a.proxy.Addr()}
}

func sentinels(a *arena) {
	a.sets = redistest.StartSentinel(a.TB, 1, 3)
	a.servers = a.sets.Nodes()
	a.order.Backend, a.order.TTL = "sentinel", failoverTTL
	for _, s := range a.sets.Sentinels() {
		a.order.Addrs = append(a.order.Addrs, s.Addr())
	}
}

func clusterOf(replicas int) setup {
	return func(a *arena) {
		a.cluster = redistest.StartCluster(a.TB, 3, replicas)
		a.servers = a.cluster.Nodes()
		a.order.Backend, a.order.TTL, a.order.Addrs = "cluster", failoverTTL, a.cluster.Addrs()
	}
}

func redLock(a *arena) {
	a.servers = redistest.StartN(a.TB, 5, redistest.WithFaketime("+0"))
	a.order.Backend, a.order.TTL, a.order.Tasks = "redlock", redLockTTL, readersToo
	for _, s := range a.servers {
		a.order.Addrs = append(a.order.Addrs, s.Addr())
	}
}

// What the goroutines of a worker do. The first has a key that is nearly always held, by holds that a fault meets in their midst, and
// the victims'.
var (
	first = []task{
		{request: request{Key: "long"}, Hold: 2 * ttl},
		{request: request{Key: victimsKey}, Hold: 2 * time.Millisecond, Brief: true},
	}
	mixed = []task{
		{request: request{Key: "one"}, Wait: time.Second, Hold: 20 * time.Millisecond},
		{request: request{Key: "one"}, Hold: 20 * time.Millisecond},
		{request: request{Key: "two{x}"}, Wait: time.Second, Hold: 10 * time.Millisecond},
		{request: request{Key: "readers", Kind: core.Shared}, Wait: time.Second, Hold: 20 * time.Millisecond},
		{request: request{Key: "readers"}, Wait: time.Second, Hold: 10 * time.Millisecond},
	}
	readersToo = [][]task{first, mixed, mixed}
	withAll    = append([]task{
		{request: request{Key: "one", Fair: true}, Wait: time.Second, Hold: 20 * time.Millisecond},
		{request: request{Key: "three", Kind: core.Limited, Limit: 3}, Wait: time.Second, Hold: 40 * time.Millisecond},
	}, mixed...)
	allKinds = [][]task{first, withAll, withAll}
)
