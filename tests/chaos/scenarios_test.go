package chaos

import (
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// scenario is a fault and the guarantee that must hold under it.
type scenario struct {
	name      string
	fault     string // a description
	servers   setup
	guarantee outcome
	inject    func(a *arena) // causes the fault and ends it
}

// outcome is a guarantee.
type outcome string

const (
	// excluded: leases that have not ended never overlap.
	excluded outcome = "excluded"
	// fenced: the server may lose the lock, so there may be a second holder. The first is notified
	// by its next renewal, and has the smaller fencing token.
	fenced outcome = "not excluded; notified and fenced"
	// onlyFenced: like fenced, but the first holder may not be notified. That happens if the second
	// has left by its next renewal, and its own acquire reached enough nodes late to form a majority.
	onlyFenced outcome = "not excluded; fenced, and notified unless the second holder has left by then"
)

// scenarios lists the faults.
var scenarios = []scenario{
	{"redis/client-stopped", "a client is paused (SIGSTOP) and resumed", oneServer, excluded, stopClient},
	{"redis/replies-lost", "the server executes commands, and its replies are lost", proxied, excluded, cutReplies},
	{"redis/restart", "the server is killed and restarts with its data (appendfsync always)", durable, excluded, restart},
	{"redis/aof-torn", "the same with an AOF torn at its end", durable, fenced, tearAOF},
	{"redis/commands", "CLIENT PAUSE, CLIENT KILL, SCRIPT FLUSH, maxclients, REPLICAOF, an ACL without a command", oneServer, excluded, commands},
	{"redis/out-of-memory", "maxmemory, with writes refused (OOM)", oneServer, excluded, outOfMemory},
	{"redis/disk-full", "the disk is full (MISCONF)", smallDisk, excluded, fillDisk},
	{"redis/deleted", "FLUSHALL, and keys evicted at maxmemory", oneServer, fenced, deleteKeys},
	{"redis/clock-ahead", "its clock jumps ahead by 31 s, and back", faketime, fenced, clockAhead},

	{"sentinel/failover", "failover while the replica lags", sentinels, fenced, failover},
	{"cluster/migration", "the slot of a key moves", clusterOf(0), excluded, migrate},
	{"cluster/node-lost", "a node is killed and its replica, which lags, takes over", clusterOf(1), fenced, loseNode},

	{"redlock/forget", "all nodes restart empty or are flushed, one after the other", redLock, excluded, wipeNodes},
	{"redlock/clock-ahead", "the clocks of 2 of 5 nodes jump ahead by 31 s", redLock, onlyFenced, nodesAhead},
}

const (
	ttl = 800 * time.Millisecond
	// failoverTTL is longer than a failover takes, so that leases are live when another server takes over.
	failoverTTL = 5 * time.Second
	// redLockTTL is longer, because the nodes must reply within a quarter of it on a busy machine.
	redLockTTL, redLockMaxTTL = 1600 * time.Millisecond, 2 * time.Second
)

// setup starts the servers of an arena.
type setup func(a *arena)

func start(a *arena, opts ...redistest.Option) {
	a.servers = []*redistest.Server{redistest.Start(a.TB, opts...)}
	a.workerConfig.Addrs = []string{a.servers[0].Addr()}
}

func oneServer(a *arena) { start(a) }
func durable(a *arena)   { start(a, redistest.WithPersistence()) }
func faketime(a *arena)  { start(a, redistest.WithFaketime("+0")) }

func proxied(a *arena) {
	start(a)
	a.proxy = a.servers[0].Proxy(a.TB)
	a.workerConfig.Addrs = []string{a.proxy.Addr()}
}

func sentinels(a *arena) {
	a.sets = redistest.StartSentinel(a.TB, 1, 3)
	a.servers = a.sets.Nodes()
	a.workerConfig.Backend, a.workerConfig.TTL = "sentinel", failoverTTL
	for _, s := range a.sets.Sentinels() {
		a.workerConfig.Addrs = append(a.workerConfig.Addrs, s.Addr())
	}
}

func clusterOf(replicas int) setup {
	return func(a *arena) {
		a.cluster = redistest.StartCluster(a.TB, 3, replicas)
		a.servers = a.cluster.Nodes()
		a.workerConfig.Backend, a.workerConfig.TTL, a.workerConfig.Addrs = "cluster", failoverTTL, a.cluster.Addrs()
	}
}

func redLock(a *arena) {
	a.servers = redistest.StartN(a.TB, 5, redistest.WithFaketime("+0"))
	a.workerConfig.Backend, a.workerConfig.TTL, a.workerConfig.Tasks = "redlock", redLockTTL, readWriteTasks
	for _, s := range a.servers {
		a.workerConfig.Addrs = append(a.workerConfig.Addrs, s.Addr())
	}
}

// The tasks of a worker's goroutines. The first goroutine uses the victims' key, and a key that is
// nearly always held, so that each fault hits a live lease.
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
	readWriteTasks = [][]task{first, mixed, mixed}
	allModeTasks   = append([]task{
		{request: request{Key: "one", Fair: true}, Wait: time.Second, Hold: 20 * time.Millisecond},
		{request: request{Key: "three", Kind: core.Limited, Limit: 3}, Wait: time.Second, Hold: 40 * time.Millisecond},
	}, mixed...)
	everyMode = [][]task{first, allModeTasks, allModeTasks}
)
