package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// lockOnce acquires and releases key.
func lockOnce(ctx context.Context, r *RedLock, key string, kind driver.Kind) error {
	h := hold(key)
	h.Kind = kind
	grant, err := r.Acquire(ctx, h)
	if err != nil {
		return err
	}

	h.Fence = grant.Fence
	if _, err = r.Extend(ctx, h); err != nil {
		return err
	}
	_, err = r.Release(ctx, h, driver.After{})
	return err
}

// With the default node timeout, concurrent callers must be able to open connections.
func TestRedis_SlowConnectionSetup(t *testing.T) {
	t.Parallel()
	for name, connect := range map[string]func(t *testing.T, s *redistest.Server) *redis.Client{
		"100 ms away": func(t *testing.T, s *redistest.Server) *redis.Client {
			proxy := s.Proxy(t)
			proxy.Latency(100 * time.Millisecond)
			return proxy.NewClient(func(o *redis.Options) { o.DB = 1 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var all []redis.UniversalClient
			for _, s := range redistest.StartN(t, 3) {
				all = append(all, connect(t, s))
			}
			r := enrolled(t, Redis(all))

			var callers sync.WaitGroup
			for i := range 8 {
				callers.Go(func() {
					if err := lockOnce(t.Context(), r, fmt.Sprint(i), driver.Exclusive); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()

			if _, err := r.Inspect(t.Context(), driver.Key{Name: "k"}); err != nil {
				t.Errorf("Inspect: %v", err)
			}
			if err := r.ForceRelease(t.Context(), driver.Key{Name: "k"}); err != nil {
				t.Errorf("ForceRelease: %v", err)
			}
		})
	}
}

// backUp does what redis-cli --rdb does to a server: it attaches as its first replica.
func backUp(t *testing.T, s *redistest.Server) {
	t.Helper()
	rdb := s.Client()
	replicationID := func() string { return rdb.InfoMap(t.Context(), "replication").Item("Replication", "master_replid") }
	before := replicationID()

	conn, err := net.Dial("tcp", s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("SYNC\r\n")); err != nil {
		t.Fatal(err)
	}

	eventually(t, func() error {
		if replicationID() == before {
			return errors.New("the replication ID has not changed")
		}
		return nil
	})
}

func TestRedis_BackupIsNoDataLoss(t *testing.T) {
	t.Parallel()
	for name, olderVersion := range map[string]bool{"enrolled by this version": false, "enrolled without a run ID": true} {
		t.Run(name, func(t *testing.T) {
			servers := redistest.StartN(t, 3)
			if olderVersion {
				for _, s := range servers {
					rdb := s.Client()
					id := rdb.InfoMap(t.Context(), "replication").Item("Replication", "master_replid")
					rdb.Set(t.Context(), markerKey, id+" EPOCH enrolled", 0)
				}
			}
			r := patient(t, servers)

			backUp(t, servers[0])
			backUp(t, servers[1])
			for _, process := range []*RedLock{r, patient(t, servers)} {
				if err := lockOnce(t.Context(), process, "k", driver.Exclusive); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// A backup must not erase the evidence that a node may have lost data.
func TestRedis_BackupAfterDataLoss(t *testing.T) {
	t.Parallel()
	demoteAndPromote := func(t *testing.T, s *redistest.Server) {
		rdb := s.Client()
		rdb.Do(t.Context(), "REPLICAOF", "127.0.0.1", redistest.Port(t))
		rdb.Do(t.Context(), "REPLICAOF", "NO", "ONE")
	}
	for name, loseData := range map[string]func(t *testing.T, s *redistest.Server){
		"promotion": demoteAndPromote,
		"promotion and reset statistics": func(t *testing.T, s *redistest.Server) {
			demoteAndPromote(t, s)
			s.Client().ConfigResetStat(t.Context())
		},
		"restart from a snapshot": func(t *testing.T, s *redistest.Server) {
			s.Client().Save(t.Context())
			s.Kill()
			s.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := redistest.Start(t)
			node := Redis([]redis.UniversalClient{s.Client()})[0]
			seen, err := node.Recall(t.Context())
			if err = cmp.Or(err, node.Enrol(t.Context(), seen, 0)); err != nil {
				t.Fatal(err)
			}

			loseData(t, s)
			backUp(t, s)
			if s.Client().Exists(t.Context(), markerKey).Val() != 1 {
				t.Fatal("the marker is gone, so this tests nothing")
			}
			if _, err := node.Acquire(t.Context(), hold("k")); !errors.Is(err, ErrForgot) {
				t.Errorf("got %v", err)
			}
		})
	}
}
