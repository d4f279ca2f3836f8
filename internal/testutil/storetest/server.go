package storetest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// ClientWithACL returns a client for a user with only these ACL rules.
func ClientWithACL(t testing.TB, s *redistest.Server, name string, rules ...string) *redis.Client {
	t.Helper()
	s.SetUser(name, append([]string{"reset", "resetchannels", "on", ">pass"}, rules...)...)
	return s.NewClient(func(o *redis.Options) { o.Username, o.Password = name, "pass" })
}

// OfflineClient returns a client that cannot connect, for tests in which a hook plays the server.
// Its settings make the store use it unchanged, so that the hook applies.
func OfflineClient(t *testing.T, poolSize int) *redis.Client {
	rdb := redis.NewClient(&redis.Options{
		ContextTimeoutEnabled: true, MaxRetries: -1, PoolSize: poolSize,
		Dialer: dialNothing,
	})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

func dialNothing(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("offline")
}

// IsDryRun reports whether cmds are those with which the store examines the client's hooks.
func IsDryRun(cmds []redis.Cmder) bool {
	return strings.Contains(fmt.Sprint(cmds[0].Args()), "latchkit~none")
}

// Calls returns how often the server has executed a command.
func Calls(rdb *redis.Client, command string) (n int) {
	stats := rdb.InfoMap(context.Background(), "commandstats").Item("Commandstats", "cmdstat_"+command)
	fmt.Sscanf(stats, "calls=%d", &n)
	return n
}

// Demote makes server a replica of master.
func Demote(t testing.TB, server, master *redistest.Server) {
	t.Helper()
	Must(t, server.Client().Do(t.Context(), "REPLICAOF", "127.0.0.1", master.Port()).Err())
}

// UsedAsItIs configures a client so that the store does not have to clone it.
func UsedAsItIs(o *redis.Options) { o.ContextTimeoutEnabled, o.MaxRetries = true, -1 }
