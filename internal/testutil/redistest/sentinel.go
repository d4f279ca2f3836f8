package redistest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// MasterName is the name under which the sentinels monitor the master.
const MasterName = "mymaster"

// SentinelSet is a master with its replicas and sentinels.
type SentinelSet struct {
	t         testing.TB
	data      []*Server // the initial master comes first
	sentinels []*Server
	current   *Server // the master as of the start or the last WaitFailover
}

// StartSentinel starts a master, its replicas and sentinels. It returns when the replicas are in
// sync and every sentinel knows all of them. A majority of the sentinels declares a master dead
// after one second.
func StartSentinel(t testing.TB, replicas, sentinels int, opts ...Option) *SentinelSet {
	t.Helper()
	cfg := configure(t, opts).with("--repl-diskless-sync-delay", "0")
	// Sentinels reconfigure servers. With a configuration file that survives restarts, as it does in
	// production.
	cfg.conf = func(int, string) string { return "# the master\n" }
	master := startAll(t, 1, cfg)[0]

	cfg.conf = func(int, string) string { return fmt.Sprintf("replicaof 127.0.0.1 %d\n", master.port) }
	followers := startAll(t, replicas, cfg)
	for _, r := range followers {
		mustPoll(t, fmt.Sprint(r, " to replicate"), r.checkReplicating)
	}

	// Start the sentinels last: they look for replicas at start-up and then only every ten seconds.
	cfg.sentinel = true
	cfg.conf = func(port int, dir string) string { return sentinelConf(port, dir, master.port, sentinels/2+1) }
	set := &SentinelSet{t: t, data: append([]*Server{master}, followers...), current: master}
	set.sentinels = startAll(t, sentinels, cfg)
	mustPoll(t, "the sentinels to discover each other", set.checkComplete)
	mustPoll(t, "the sentinels to connect to the replicas", set.checkReplicasConnected)
	return set
}

func sentinelConf(port int, dir string, master, quorum int) string {
	return fmt.Sprintf(`port %d
bind 127.0.0.1
protected-mode no
dir %q
sentinel monitor %[3]s 127.0.0.1 %[4]d %[5]d
sentinel down-after-milliseconds %[3]s 1000
sentinel failover-timeout %[3]s 5000
sentinel parallel-syncs %[3]s 1
`, port, dir, MasterName, master, quorum)
}

// checkComplete returns nil if every running sentinel knows all replicas and all other sentinels.
func (s *SentinelSet) checkComplete() error {
	for _, sentinel := range s.sentinels {
		if !sentinel.isResponsive() {
			continue
		}
		m, err := s.masterAt(sentinel)
		if err != nil {
			return err
		}
		if m["flags"] != "master" || m["num-slaves"] != strconv.Itoa(len(s.data)-1) ||
			m["num-other-sentinels"] != strconv.Itoa(len(s.sentinels)-1) {
			return fmt.Errorf("%v sees flags %s, %s replicas, %s other sentinels", sentinel, m["flags"], m["num-slaves"], m["num-other-sentinels"])
		}
	}
	return nil
}

// checkReplicasConnected returns nil if every sentinel has connected to each replica. Until then it
// cannot promote one, and a client with ReplicaOnly uses the master.
func (s *SentinelSet) checkReplicasConnected() error {
	for _, sentinel := range s.sentinels {
		rdb := redis.NewSentinelClient(&redis.Options{Addr: sentinel.Addr(), MaxRetries: -1})
		replicas, err := rdb.Replicas(context.Background(), MasterName).Result()
		_ = rdb.Close()
		if err != nil {
			return err
		}

		for _, replica := range replicas {
			if replica["flags"] != "slave" {
				return fmt.Errorf("%v sees a replica with flags %s", sentinel, replica["flags"])
			}
		}
	}
	return nil
}

// masterAt returns what one sentinel knows about the master.
func (s *SentinelSet) masterAt(sentinel *Server) (map[string]string, error) {
	rdb := redis.NewSentinelClient(&redis.Options{Addr: sentinel.Addr(), MaxRetries: -1})
	defer func() { _ = rdb.Close() }()
	return rdb.Master(context.Background(), MasterName).Result()
}

// Client returns a failover client with go-redis' defaults. It is closed when the test ends.
func (s *SentinelSet) Client() *redis.Client { return s.NewClient(nil) }

// NewClient is like Client, with the options that mod sets.
func (s *SentinelSet) NewClient(mod func(*redis.FailoverOptions)) *redis.Client {
	opts := &redis.FailoverOptions{MasterName: MasterName, SentinelAddrs: addrs(s.sentinels)}
	if mod != nil {
		mod(opts)
	}
	rdb := redis.NewFailoverClient(opts)
	s.t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// Sentinels returns all sentinels.
func (s *SentinelSet) Sentinels() []*Server { return s.sentinels }

// Nodes returns the master and the replicas, the initial master first.
func (s *SentinelSet) Nodes() []*Server { return s.data }

// Master returns the server that the sentinels name as master, even if it is dead.
func (s *SentinelSet) Master() *Server {
	s.t.Helper()
	var master *Server
	mustPoll(s.t, "the sentinels to agree on a master", func() (err error) {
		master, err = s.agreedMaster()
		return err
	})
	return master
}

// Replicas returns all nodes except the master.
func (s *SentinelSet) Replicas() []*Server {
	s.t.Helper()
	master := s.Master()
	var all []*Server
	for _, n := range s.data {
		if n != master {
			all = append(all, n)
		}
	}
	return all
}

// agreedMaster returns the master if all running sentinels name the same one.
func (s *SentinelSet) agreedMaster() (*Server, error) {
	var master *Server
	for _, sentinel := range s.sentinels {
		if !sentinel.isResponsive() {
			continue
		}
		m, err := s.masterAt(sentinel)
		if err != nil {
			return nil, err
		}
		named := s.byPort(m["port"])
		if named == nil || master != nil && named != master {
			return nil, fmt.Errorf("%v names port %s", sentinel, m["port"])
		}
		master = named
	}
	if master == nil {
		return nil, errors.New("no sentinel runs")
	}
	return master, nil
}

func (s *SentinelSet) byPort(port string) *Server {
	for _, n := range s.data {
		if strconv.Itoa(n.port) == port {
			return n
		}
	}
	return nil
}

// Failover makes the sentinels replace a healthy master, and returns the new one.
func (s *SentinelSet) Failover(t testing.TB) *Server {
	t.Helper()
	mustPoll(t, "SENTINEL FAILOVER", func() error {
		return s.anySentinel().do("SENTINEL", "FAILOVER", MasterName).Err()
	})
	return s.WaitFailover(t)
}

func (s *SentinelSet) anySentinel() *Server {
	for _, sentinel := range s.sentinels {
		if sentinel.isResponsive() {
			return sentinel
		}
	}
	return s.sentinels[0]
}

// WaitFailover waits until the sentinels name a new master and that server has taken the role. New
// means different from the initial one, or from the one that was last returned.
func (s *SentinelSet) WaitFailover(t testing.TB) *Server {
	t.Helper()
	var master *Server
	mustPoll(t, "a failover", func() (err error) {
		if master, err = s.agreedMaster(); err != nil {
			return err
		}
		if master == s.current {
			return errors.New("no new master")
		}
		return master.checkIsMaster()
	})
	s.current = master
	return master
}

func (s *Server) checkIsMaster() error {
	info, err := s.do("INFO", "replication").Text()
	if err == nil && !strings.Contains(info, "role:master") {
		err = fmt.Errorf("INFO replication: %s", info)
	}
	return err
}
