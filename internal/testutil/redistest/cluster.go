package redistest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

const slots = 16384

// Cluster is a Redis Cluster on loopback. Its nodes can be paused, killed and restarted.
type Cluster struct {
	t     testing.TB
	nodes []*Server // the initial masters come first
}

// StartCluster starts masters that share the slots evenly, each with its replicas. It returns when
// all nodes know each other and report a healthy cluster.
func StartCluster(t testing.TB, masters, replicasPerMaster int, opts ...Option) *Cluster {
	t.Helper()
	cfg := configure(t, opts).with(
		"--cluster-enabled", "yes",
		"--cluster-config-file", "nodes.conf",
		"--cluster-node-timeout", "2000", // a dead master is replaced after about 4 s
		"--repl-diskless-sync-delay", "0",
	)
	c := &Cluster{t: t, nodes: startAll(t, masters*(1+replicasPerMaster), cfg)}
	c.setEpochs()
	c.assignSlots(masters)
	c.meetAll()
	c.attachReplicas(masters, replicasPerMaster)
	c.WaitOK()
	return c
}

// setEpochs gives each node, including future replicas, a distinct epoch before they meet.
// Otherwise they resolve collisions, and a replica that has missed its master's new epoch is never
// elected.
func (c *Cluster) setEpochs() {
	c.t.Helper()
	for i, n := range c.nodes {
		c.must(n, "CLUSTER", "SET-CONFIG-EPOCH", i+1)
	}
}

func (c *Cluster) assignSlots(masters int) {
	c.t.Helper()
	for i, n := range c.nodes[:masters] {
		first, last := i*slots/masters, (i+1)*slots/masters-1
		if !n.Before(7, 0) {
			c.must(n, "CLUSTER", "ADDSLOTSRANGE", first, last)
			continue
		}

		args := []any{"CLUSTER", "ADDSLOTS"}
		for slot := first; slot <= last; slot++ {
			args = append(args, slot)
		}
		c.must(n, args...)
	}
}

// meetAll makes each pair of nodes meet, which is faster than waiting for gossip.
func (c *Cluster) meetAll() {
	c.t.Helper()
	for i, n := range c.nodes {
		for _, other := range c.nodes[i+1:] {
			c.must(n, "CLUSTER", "MEET", "127.0.0.1", other.port)
		}
	}
	mustPoll(c.t, "nodes to meet", func() error {
		return c.checkAll(func(n *Server) error {
			v, err := n.view()
			if err == nil && len(v.nodes) != len(c.nodes) {
				err = fmt.Errorf("knows %d nodes of %d", len(v.nodes), len(c.nodes))
			}
			return err
		})
	})
}

func (c *Cluster) attachReplicas(masters, perMaster int) {
	c.t.Helper()
	for i, n := range c.nodes[masters:] {
		master := c.nodes[i/perMaster]
		id := c.id(master)
		mustPoll(c.t, fmt.Sprint("replica of ", master), func() error {
			return n.do("CLUSTER", "REPLICATE", id).Err()
		})
	}
}

// WaitOK waits until every running node reports cluster_state:ok and every running replica is in
// sync.
func (c *Cluster) WaitOK() {
	c.t.Helper()
	mustPoll(c.t, "a healthy cluster", func() error { return c.checkAll((*Server).checkClusterOK) })
}

func (s *Server) checkClusterOK() error {
	info, err := s.do("CLUSTER", "INFO").Text()
	if err != nil {
		return err
	}
	if !strings.Contains(info, "cluster_state:ok") || !strings.Contains(info, "cluster_slots_ok:16384") {
		return fmt.Errorf("CLUSTER INFO: %s", info)
	}
	v, err := s.view()
	if err != nil {
		return err
	}
	if v.ownNode().isMaster() {
		return nil
	}
	return s.checkReplicating()
}

// checkReplicating returns nil if the server is a replica that has its master's data.
func (s *Server) checkReplicating() error {
	info, err := s.do("INFO", "replication").Text()
	if err == nil && !strings.Contains(info, "master_link_status:up") {
		err = fmt.Errorf("INFO replication: %s", info)
	}
	return err
}

// Nodes returns all servers, the initial masters first.
func (c *Cluster) Nodes() []*Server { return c.nodes }

// Addrs returns the addresses of all servers.
func (c *Cluster) Addrs() []string { return addrs(c.nodes) }

func addrs(servers []*Server) []string {
	all := make([]string, len(servers))
	for i, s := range servers {
		all[i] = s.Addr()
	}
	return all
}

// Client returns a client of the cluster with go-redis' defaults. It is closed when the test ends.
func (c *Cluster) Client() *redis.ClusterClient { return c.NewClient(nil) }

// NewClient is like Client, with the options that mod sets.
func (c *Cluster) NewClient(mod func(*redis.ClusterOptions)) *redis.ClusterClient {
	opts := &redis.ClusterOptions{Addrs: c.Addrs()}
	if mod != nil {
		mod(opts)
	}
	rdb := redis.NewClusterClient(opts)
	c.t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// checkAll calls check for every running node, and returns the first error.
func (c *Cluster) checkAll(check func(*Server) error) error {
	for _, n := range c.running() {
		if err := check(n); err != nil {
			return fmt.Errorf("%v: %w", n, err)
		}
	}
	return nil
}

// running returns the nodes that are neither killed nor paused.
func (c *Cluster) running() []*Server {
	var up []*Server
	for _, n := range c.nodes {
		if n.isResponsive() {
			up = append(up, n)
		}
	}
	return up
}

func (c *Cluster) must(n *Server, args ...any) {
	c.t.Helper()
	if err := n.do(args...).Err(); err != nil {
		c.t.Fatalf("redistest: %v: %v: %v", n, args[:2], err)
	}
}

func (c *Cluster) id(n *Server) string {
	c.t.Helper()
	id, err := n.do("CLUSTER", "MYID").Text()
	if err != nil {
		c.t.Fatalf("redistest: %v: %v", n, err)
	}
	return id
}

// slot returns the slot of key, as a node computes it.
func (c *Cluster) slot(key string) int {
	c.t.Helper()
	for _, n := range c.running() {
		if slot, err := n.do("CLUSTER", "KEYSLOT", key).Int(); err == nil {
			return slot
		}
	}
	c.t.Fatal("redistest: no node of the cluster replies")
	return 0
}
