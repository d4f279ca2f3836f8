package redisstore_test

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// allow gives a user of server the rights in the nth line of the documentation that does so.
func allow(t *testing.T, server *redistest.Server, n int) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/redis.md")
	if err != nil {
		t.Fatal(err)
	}
	lines := regexp.MustCompile(`(?m)^ACL SETUSER locks .*$`).FindAllString(strings.ReplaceAll(string(page), "shop:", "drivertest:"), -1)
	if len(lines) <= n {
		t.Fatalf("docs/redis.md has %d lines of rights", len(lines))
	}
	server.SetUser("locks", strings.Fields(lines[n])[3:]...)
}

// A user with the documented rights and no others has all that locks need. So they run on every service that allows these commands.
func TestServer(t *testing.T) {
	server := redistest.Start(t)
	allow(t, server, 0)
	run(t, server.NewClient(func(o *redis.Options) { o.Username, o.Password = "locks", "secret" }))
}

func TestCluster(t *testing.T) { run(t, documented(t, redistest.StartCluster(t, 3, 0))) }

// documented returns a client with the rights that the documentation gives on a Cluster.
func documented(t *testing.T, cluster *redistest.Cluster) *redis.ClusterClient {
	for _, node := range cluster.Nodes() {
		allow(t, node, 0)
		allow(t, node, 1)
	}
	return cluster.NewClient(func(o *redis.ClusterOptions) { o.Username, o.Password = "locks", "secret" })
}

func TestRightsForOptions(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 1, 1)
	for _, node := range cluster.Nodes() {
		for line := range 3 {
			allow(t, node, line)
		}
	}
	store := open(t, cluster.NewClient(func(o *redis.ClusterOptions) {
		o.Username, o.Password, o.ReadOnly, o.ClientName = "locks", "secret", true, "shop"
	}))
	h := hold("k")
	h.Key.Prefix, h.Replicas, h.ReplicaTimeout = "drivertest:", 1, time.Second
	eventually(t, "a lock", func() bool { // a new replica may take its time
		_, err := store.Acquire(t.Context(), h)
		if errors.Is(err, driver.ErrDenied) {
			t.Fatal(err)
		}
		return err == nil
	})
}
