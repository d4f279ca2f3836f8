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

// applyDocumentedACL applies the nth ACL line of docs/redis.md to the server.
func applyDocumentedACL(t testing.TB, server *redistest.Server, n int) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/redis.md")
	if err != nil {
		t.Fatal(err)
	}
	lines := regexp.MustCompile(`(?m)^ACL SETUSER locks .*$`).FindAllString(strings.ReplaceAll(string(page), "shop:lock:", "drivertest:"), -1)
	if len(lines) <= n {
		t.Fatalf("docs/redis.md has only %d ACL lines", len(lines))
	}
	server.SetUser("locks", strings.Fields(lines[n])[3:]...)
}

// The documented ACL is enough, so locks work on every service that allows these commands.
func TestConformance_Server(t *testing.T) {
	server := redistest.Start(t)
	applyDocumentedACL(t, server, 0)
	runConformance(t, server.NewClient(func(o *redis.Options) { o.Username, o.Password = "locks", "secret" }))
}

func TestConformance_Cluster(t *testing.T) {
	runConformance(t, documentedClient(t, redistest.StartCluster(t, 3, 0)))
}

// documentedClient returns a client with the documented ACL for a Cluster.
func documentedClient(t testing.TB, cluster *redistest.Cluster) *redis.ClusterClient {
	for _, node := range cluster.Nodes() {
		applyDocumentedACL(t, node, 0)
		applyDocumentedACL(t, node, 1)
	}
	return cluster.NewClient(func(o *redis.ClusterOptions) { o.Username, o.Password = "locks", "secret" })
}

func TestACL_OptionalCommands(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 1, 1)
	for _, node := range cluster.Nodes() {
		for line := range 3 {
			applyDocumentedACL(t, node, line)
		}
	}
	store := open(t, cluster.NewClient(func(o *redis.ClusterOptions) {
		o.Username, o.Password, o.ReadOnly, o.ClientName = "locks", "secret", true, "shop"
	}))
	h := hold("k")
	h.Key.Prefix, h.Replicas, h.ReplicaTimeout = "drivertest:", 1, time.Second
	eventually(t, "a lock", func() bool { // a new replica needs time to sync
		_, err := store.Acquire(t.Context(), h)
		if errors.Is(err, driver.ErrDenied) {
			t.Fatal(err)
		}
		return err == nil
	})
}
