package redisconn_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// failingServers are the ways in which a server refuses to work. Each is set up by args and setUp,
// which may return the client to use.
var failingServers = []struct {
	name  string // the prefix of the error reply
	args  []string
	setUp func(t testing.TB, s *redistest.Server) *redis.Client
	want  error
}{
	{"READONLY", nil, func(t testing.TB, s *redistest.Server) *redis.Client {
		demote(t, s, redistest.Start(t))
		return nil
	}, driver.ErrUnavailable},
	{"MASTERDOWN", []string{"--replica-serve-stale-data", "no", "--replica-read-only", "no"}, func(t testing.TB, s *redistest.Server) *redis.Client {
		master := redistest.Start(t)
		master.Kill()
		demote(t, s, master)
		return nil
	}, driver.ErrUnavailable},
	{"NOREPLICAS", []string{"--min-replicas-to-write", "1"}, nil, driver.ErrUnavailable},
	{"OOM", nil, func(t testing.TB, s *redistest.Server) *redis.Client {
		must(t, s.Client().ConfigSet(t.Context(), "maxmemory", "1").Err())
		return nil
	}, driver.ErrUnavailable},
	{"MISCONF", []string{"--stop-writes-on-bgsave-error", "yes"}, failToSave, driver.ErrUnavailable},
	{"CLUSTERDOWN", []string{"--cluster-enabled", "yes"}, nil, driver.ErrUnavailable},
	{"LOADING", []string{"--enable-debug-command", "yes", "--loading-process-events-interval-bytes", "1024"}, keepLoading, driver.ErrUnavailable},
	{"BUSY", []string{"--lua-time-limit", "10"}, keepBusy, driver.ErrUnavailable},
	{"NOAUTH", nil, func(t testing.TB, s *redistest.Server) *redis.Client {
		must(t, s.Client().ConfigSet(t.Context(), "requirepass", "secret").Err())
		return nil
	}, driver.ErrDenied},
	{"WRONGPASS", nil, func(t testing.TB, s *redistest.Server) *redis.Client {
		must(t, s.Client().ConfigSet(t.Context(), "requirepass", "secret").Err())
		return s.NewClient(func(o *redis.Options) { o.Password = "guess" })
	}, driver.ErrDenied},
	{"NOPERM", nil, func(t testing.TB, s *redistest.Server) *redis.Client {
		return clientWithACL(t, s, "user", "+@all", "-set", "-zadd", "~*", "&*")
	}, driver.ErrDenied},
	{"NOPERM", nil, func(t testing.TB, s *redistest.Server) *redis.Client {
		return clientWithACL(t, s, "user", "+@all", "~other*", "~latchkit~*", "&*")
	}, driver.ErrDenied},
}

var notOnRedis6 = map[string]string{
	"NOREPLICAS": "it lets scripts write all the same, as docs/redis.md says",
	"LOADING":    "it does not have these settings",
}

// Each refusal is classified correctly and quickly, keeps the server's reply, and leaves nothing to
// roll back.
func TestRefusals_AreClassified(t *testing.T) {
	old := redistest.Start(t).Before(7, 0)
	for _, failure := range failingServers {
		t.Run(failure.name, func(t *testing.T) {
			if why := notOnRedis6[failure.name]; old && why != "" {
				t.Skip("NOT TESTED on Redis 6: ", why)
			}
			t.Parallel()
			redistest.RetryIfStarved(t, func(t testing.TB) {
				s := redistest.Start(t, redistest.WithArgs(failure.args...))
				rdb := s.Client()
				if failure.setUp != nil {
					if seen := failure.setUp(t, s); seen != nil {
						rdb = seen
					}
				}
				store := open(t, rdb)
				shared := hold("k")
				shared.Kind = driver.Shared
				for _, h := range []driver.Hold{hold("k"), waiting(hold("k")), shared} {
					var err error
					within(t, 1500*time.Millisecond, func() { _, err = store.Acquire(t.Context(), h) }) // less than a timeout
					want(t, err, failure.want)
					for _, other := range []error{driver.ErrUnavailable, driver.ErrDenied, driver.ErrConflict, driver.ErrNotAcquired} {
						if other != failure.want && errors.Is(err, other) {
							t.Errorf("%v is %v, too", err, other)
						}
					}
					// This server has never accepted a write, so READONLY may be a wrong address.
					if wantsOutage := failure.want == driver.ErrUnavailable && failure.name != "READONLY"; !wantsOutage {
						forbidOutage(t, err)
					} else if !driver.IsOutage(err) {
						t.Errorf("got %v, want an outage", err)
					}

					var reply redis.Error
					if !errors.As(err, &reply) || (failure.want == driver.ErrUnavailable && !strings.Contains(reply.Error(), failure.name)) {
						t.Errorf("the reply %s is not wrapped in %v", failure.name, err)
					}
					if failure.want == driver.ErrUnavailable {
						want(t, err, driver.ErrUnsent)
					}
				}
			})
		})
	}
}

func failToSave(t testing.TB, s *redistest.Server) *redis.Client {
	ctx, rdb := t.Context(), s.Client()
	must(t, os.Mkdir(filepath.Join(s.Dir(), "dump.rdb"), 0o700)) // blocks the file
	must(t, rdb.ConfigSet(ctx, "save", "3600 1").Err())
	must(t, rdb.Set(ctx, "x", 1, 0).Err())
	must(t, rdb.BgSave(ctx).Err())
	eventually(t, "a save that fails", func() bool {
		return strings.Contains(rdb.Info(ctx, "persistence").Val(), "rdb_last_bgsave_status:err")
	})
	return nil
}

func keepLoading(t testing.TB, s *redistest.Server) *redis.Client {
	ctx, rdb := context.Background(), s.Client()
	pipe := rdb.Pipeline()
	for i := range 10000 {
		pipe.Set(ctx, fmt.Sprint("bulk", i), "value", 0)
	}
	_, err := pipe.Exec(ctx)
	must(t, err)
	must(t, rdb.ConfigSet(ctx, "key-load-delay", "1000").Err())
	blockServer(t, s, "LOADING", func(rdb *redis.Client) { rdb.Do(ctx, "DEBUG", "RELOAD") }, s.Kill)
	return nil
}

func keepBusy(t testing.TB, s *redistest.Server) *redis.Client {
	ctx, killer := context.Background(), s.Client()
	blockServer(t, s, "BUSY", func(rdb *redis.Client) { rdb.Eval(ctx, "while true do end", nil) }, func() { killer.ScriptKill(ctx) })
	return nil
}

// blockServer runs do until the test ends. It returns when other clients get the expected error.
func blockServer(t testing.TB, s *redistest.Server, replyPrefix string, do func(rdb *redis.Client), stop func()) {
	done := make(chan struct{})
	slow := s.NewClient(func(o *redis.Options) { o.ReadTimeout, o.MaxRetries = time.Minute, -1 })
	go func() {
		defer close(done)
		do(slow)
	}()
	t.Cleanup(func() {
		stop()
		<-done
	})
	probe := s.NewClient(func(o *redis.Options) { o.MaxRetries = -1 })
	eventually(t, replyPrefix, func() bool {
		err := probe.Get(context.Background(), "x").Err()
		return err != nil && strings.HasPrefix(err.Error(), replyPrefix)
	})
}

// Redis quotes the arguments of an unknown command. Errors are logged, so they must contain neither
// keys nor owner tokens.
func TestErrors_OmitArguments(t *testing.T) {
	for _, command := range []string{"SET", "EVALSHA"} {
		store, h := open(t, redistest.Start(t, redistest.WithArgs("--rename-command", command, "")).Client()), hold("patient:smith")
		_, acquired := store.Acquire(t.Context(), h)
		for _, err := range []error{acquired, release(store, h)} {
			if err != nil && (strings.Contains(err.Error(), "smith") || strings.Contains(err.Error(), h.Owner)) {
				t.Errorf("without %s: %v", command, err)
			}
		}
		if command == "SET" && (acquired == nil || !strings.Contains(acquired.Error(), "unknown command")) {
			t.Errorf("it does not say what is wrong: %v", acquired)
		}
	}
}
