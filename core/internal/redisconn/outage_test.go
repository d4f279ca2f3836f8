package redisconn_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func wantOutage(t testing.TB, store driver.Backend, key string) {
	t.Helper()
	within(t, driver.TripLimit+noTimeout, func() {
		if _, err := store.Acquire(t.Context(), hold(key)); !driver.IsOutage(err) {
			t.Errorf("got %v, want an outage", err)
		}
	})
}

// wantNoOutage expects an acquisition to fail in time, without evidence of an outage.
func wantNoOutage(t testing.TB, store driver.Backend, h driver.Hold) (err error) {
	t.Helper()
	within(t, driver.TripLimit+noTimeout, func() { _, err = store.Acquire(t.Context(), h) })
	want(t, err, driver.ErrInconclusive)
	return err
}

// The first call that meets a dead or hung server reports the outage.
func TestOutage_ServerIsDown(t *testing.T) {
	t.Parallel()
	tests := timedTests{}
	for name, fail := range map[string]func(*redistest.Server){"killed": (*redistest.Server).Kill, "hung": (*redistest.Server).Pause} {
		tests[name] = func(t testing.TB) {
			server := redistest.Start(t)
			used, usedWrapped := open(t, server.Client()), open(t, wrappedClient{server.Client()})
			warm(t, used)
			warm(t, usedWrapped)
			fail(server)

			var all sync.WaitGroup
			for _, store := range []driver.Backend{used, usedWrapped, open(t, server.Client())} {
				all.Go(func() { wantOutage(t, store, "k") })
			}
			all.Wait()
		}
	}
	tests["demoted"] = func(t testing.TB) {
		server := redistest.Start(t)
		store := open(t, server.Client())
		warm(t, store)
		demote(t, server, redistest.Start(t))
		wantOutage(t, store, "k")
	}
	tests["whole Cluster, at the start"] = func(t testing.TB) {
		cluster := redistest.StartCluster(t, 2, 0)
		store := open(t, cluster.Client())
		for _, node := range cluster.Nodes() {
			node.Kill()
		}
		wantOutage(t, store, "k")
	}
	runConcurrently(t, tests)
}

// A wrong set-up is an error that names it, and not an outage.
func TestNoOutage_WrongSetup(t *testing.T) {
	t.Parallel()
	cert := redistest.NewCertificate(t)
	server, tlsAddr := redistest.StartTLS(t, cert)
	set := redistest.StartSentinel(t, 1, 1)
	noEval := redistest.Start(t, redistest.WithArgs("--rename-command", "EVAL", ""))
	anonymous, distrustful := cert.Config(), cert.Config()
	anonymous.Certificates = nil
	distrustful.RootCAs = x509.NewCertPool() // nil would load the system's roots within the handshake's timeout

	tests := timedTests{}
	for name, c := range map[string]struct {
		configure func(*redis.Options)
		text      string
	}{
		"DB out of range":       {func(o *redis.Options) { o.DB = 99 }, "DB index"},
		"a sentinel's address":  {func(o *redis.Options) { o.Addr = set.Sentinels()[0].Addr() }, "sentinel"},
		"a replica's address":   {func(o *redis.Options) { o.Addr = set.Nodes()[1].Addr() }, "replica"},
		"EVAL renamed":          {func(o *redis.Options) { o.Addr = noEval.Addr() }, "EVAL"},
		"no client certificate": {func(o *redis.Options) { o.Addr, o.TLSConfig = tlsAddr, anonymous }, "certificate"},
		"unknown authority":     {func(o *redis.Options) { o.Addr, o.TLSConfig = tlsAddr, distrustful }, "certificate"},
		"TLS missing":           {func(o *redis.Options) { o.Addr = tlsAddr }, "expects TLS"},
		"TLS on a plain port":   {func(o *redis.Options) { o.TLSConfig = cert.Config() }, "without TLS"},
		"no port":               {func(o *redis.Options) { o.Addr = "127.0.0.1" }, "missing port"},
	} {
		tests[name] = func(t testing.TB) {
			err := wantNoOutage(t, open(t, server.NewClient(c.configure)), waiting(hold("k")))
			wantText(t, err, c.text)
			if text := fmt.Sprint(err); strings.Count(text, "missing port") > 1 {
				t.Errorf("the error repeats itself: %s", text)
			}
		}
	}
	tests["an unknown MasterName"] = func(t testing.TB) {
		rdb := set.NewClient(func(o *redis.FailoverOptions) { o.MasterName = "misspelled" })
		wantText(t, wantNoOutage(t, open(t, rdb), hold("k")), "check MasterName")
	}
	runConcurrently(t, tests)
}

func TestSentinel_PasswordIsMissing(t *testing.T) {
	t.Parallel()
	set := redistest.StartSentinel(t, 0, 1)
	if set.Nodes()[0].Before(6, 2) {
		t.Skip("sentinels have ACLs from Redis 6.2")
	}
	must(t, set.Sentinels()[0].Client().Do(t.Context(), "ACL", "SETUSER", "default", ">secret").Err())

	store := open(t, set.Client())
	eventually(t, "an error that names the setting", func() bool {
		_, err := store.Acquire(t.Context(), hold("k"))
		return strings.Contains(fmt.Sprint(err), "SentinelPassword") && !driver.IsOutage(err)
	})
}

// Trouble inside the client says nothing about the server, and never holds up a call beyond 2 s.
func TestNoOutage_ClientIsInTheWay(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)

	runConcurrently(t, timedTests{
		"pool exhausted": func(t testing.TB) {
			rdb := server.NewClient(func(o *redis.Options) { o.PoolSize = 1 })
			conn := rdb.Conn()
			defer conn.Close()
			must(t, conn.Ping(t.Context()).Err())
			want(t, wantNoOutage(t, open(t, rdb), waiting(hold("k"))), driver.ErrUnsent)
		},
		"Limiter refuses": func(t testing.TB) {
			rdb := server.NewClient(func(o *redis.Options) { o.Limiter = limiter{errors.New("rate limit")} })
			err := wantNoOutage(t, open(t, rdb), hold("k"))
			want(t, err, driver.ErrUnsent)
			wantText(t, err, "rate limit")
		},
		"credentials service is down": func(t testing.TB) {
			rdb := server.NewClient(func(o *redis.Options) {
				o.CredentialsProviderContext = func(context.Context) (string, string, error) {
					return "", "", &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("token service refused")}
				}
			})
			wantText(t, wantNoOutage(t, open(t, rdb), hold("k")), "token service")
		},
		"credentials provider blocks": func(t testing.TB) {
			store := open(t, server.NewClient(func(o *redis.Options) {
				o.CredentialsProvider = func() (string, string) {
					<-t.Context().Done()
					return "", ""
				}
			}))
			within(t, driver.TripLimit+noTimeout, func() { want(t, release(store, hold("k")), driver.ErrInconclusive) })
		},
		"all idle connections are dead": func(t testing.TB) {
			rdb, forget := behindFirewall(t, server)
			fillPool(t, rdb, 20)
			forget()
			wantNoOutage(t, open(t, rdb), waiting(hold("k")))
		},
	})
}

// go-redis asks the sentinels for each new connection. Their failure is not the master's.
func TestNoOutage_SentinelsFail(t *testing.T) {
	t.Parallel()
	tests := timedTests{}
	for name, fail := range map[string]func(sentinels []*redistest.Server){
		"one of three hangs": func(sentinels []*redistest.Server) { sentinels[0].Pause() },
		"all are dead": func(sentinels []*redistest.Server) {
			for _, sentinel := range sentinels {
				sentinel.Kill()
			}
		},
	} {
		tests[name] = func(t testing.TB) {
			set := redistest.StartSentinel(t, 0, 3)
			used := open(t, set.Client())
			warm(t, used)
			fail(set.Sentinels())
			defer set.Sentinels()[0].Kill() // or closing the clients would wait for it
			must(t, set.Nodes()[0].Client().ClientKillByFilter(t.Context(), "TYPE", "normal").Err())

			var all sync.WaitGroup
			for _, store := range []driver.Backend{used, open(t, set.Client())} {
				all.Go(func() {
					for range 2 {
						forbidOutage(t, errorOf(store.Acquire(t.Context(), hold(driver.NewOwner()))))
					}
				})
			}
			all.Wait()
		}
	}
	runConcurrently(t, tests)
}

// Stale connections go unnoticed, however many there are.
func TestStaleConnections(t *testing.T) {
	t.Parallel()
	const idle = 60

	runConcurrently(t, timedTests{
		"closed by the server, with TLS": func(t testing.TB) {
			cert := redistest.NewCertificate(t)
			server, addr := redistest.StartTLS(t, cert)
			rdb := server.NewClient(func(o *redis.Options) { o.Addr, o.TLSConfig, o.PoolSize = addr, cert.Config(), idle })
			store := open(t, rdb)
			warm(t, store)
			fillPool(t, rdb, idle)
			must(t, server.Client().ClientKillByFilter(t.Context(), "TYPE", "normal").Err())
			warm(t, healthyStore{t, store})
		},
		"failover behind one name": func(t testing.TB) {
			servers := redistest.StartN(t, 2)
			var current atomic.Pointer[redistest.Server]
			current.Store(servers[0])
			rdb := servers[0].NewClient(func(o *redis.Options) {
				o.PoolSize = idle
				o.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
					return new(net.Dialer).DialContext(ctx, network, current.Load().Addr())
				}
			})
			store := open(t, rdb)
			warm(t, store)
			fillPool(t, rdb, idle)
			demote(t, servers[0], servers[1])
			current.Store(servers[1])
			warm(t, healthyStore{t, store})
		},
	})
}

// The first lock works wherever a plain command does within 2 s, and its connection is kept.
func TestSlowSetup(t *testing.T) {
	t.Parallel()
	server, cert := redistest.Start(t), redistest.NewCertificate(t)
	check := func(t testing.TB, proxy *redistest.Proxy, distance time.Duration, configure func(*redis.Options)) {
		proxy.Latency(distance)
		store := healthyStore{t, open(t, proxy.NewClient(configure))}
		acquire(t, store, hold(t.Name()))
		within(t, distance+noTimeout, func() { acquire(t, store, hold(t.Name()+"/second")) })
	}

	runConcurrently(t, timedTests{
		"300 ms": func(t testing.TB) { check(t, server.Proxy(t), 300*time.Millisecond, nil) },
		"150 ms with TLS and a DB": func(t testing.TB) {
			check(t, server.TLSProxy(t, cert).Proxy(t), 150*time.Millisecond, func(o *redis.Options) { o.TLSConfig, o.DB = cert.Config(), 1 })
		},
		"credentials take 1 s": func(t testing.TB) {
			check(t, server.Proxy(t), 0, func(o *redis.Options) {
				o.CredentialsProvider = func() (string, string) {
					time.Sleep(time.Second)
					return "", ""
				}
			})
		},
		"20 calls at once at 300 ms": func(t testing.TB) {
			proxy := server.Proxy(t)
			proxy.Latency(300 * time.Millisecond)
			store := open(t, proxy.NewClient(nil))
			must(t, errorOf(open(t, server.Client()).Inspect(t.Context(), driver.Key{Name: "load the script"})))

			var all sync.WaitGroup
			for i := range 20 {
				all.Go(func() { want(t, errorOf(store.Inspect(t.Context(), driver.Key{Name: fmt.Sprint(i)})), nil) })
			}
			all.Wait()
		},
	})
}

// 400 locks a second need more connections than these pools have, unless they share pipelines.
func TestSmallPoolUnderLoad(t *testing.T) {
	server := redistest.Start(t)
	tests := timedTests{}
	for pool, distance := range map[int]time.Duration{20: 80 * time.Millisecond, 2: 10 * time.Millisecond} {
		tests[fmt.Sprint("pool of ", pool)] = func(t testing.TB) {
			proxy := server.Proxy(t)
			proxy.Latency(distance)
			store := healthyStore{t, open(t, proxy.NewClient(func(o *redis.Options) { o.PoolSize = pool }))}

			var all sync.WaitGroup
			var failed atomic.Int32
			began := time.Now()
			for i := range 1200 {
				time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / 400)))
				all.Go(func() {
					h := hold(fmt.Sprint(t.Name(), ":", i))
					if errorOf(store.Acquire(t.Context(), h)) != nil || release(store, h) != nil {
						failed.Add(1)
					}
				})
			}
			all.Wait()
			if n := failed.Load(); n > 0 {
				t.Errorf("%d of 1200 locks failed", n)
			}
		}
	}
	runConcurrently(t, tests)
}

// A process starts while one master is down. Only the keys of that master are affected.
func TestCluster_StartWithFailedMaster(t *testing.T) {
	t.Parallel()
	tests := timedTests{}
	for name, fail := range map[string]func(*redistest.Server){"killed": (*redistest.Server).Kill, "hung": (*redistest.Server).Pause} {
		tests[name] = func(t testing.TB) {
			cluster := redistest.StartCluster(t, 3, 0, redistest.WithArgs("--cluster-require-full-coverage", "no"))
			failed, healthyKey := cluster.MasterFor("any"), "k"
			for cluster.MasterFor(healthyKey) == failed {
				healthyKey += "k"
			}
			witness := cluster.MasterFor(healthyKey).Client()
			fail(failed)
			eventually(t, "the master is marked as failed", func() bool {
				return strings.Contains(witness.ClusterNodes(t.Context()).Val(), "master,fail ")
			})

			// go-redis 9.24 runs one lookup of the slots at a time, and may pick the hung node for it.
			store := open(t, cluster.NewClient(func(o *redis.ClusterOptions) { o.ReadTimeout = time.Second }))
			healthyStore{t, store}.mustAcquire(hold(healthyKey))

			// If the first lookup of the slots is slow, lookUpSlots can return before findOmittedSlots
			// has ended. The first call for the failed master's key is then inconclusive, which costs
			// one request and never allows a second holder. The next call must report the outage.
			_, err := store.Acquire(t.Context(), hold("any"))
			want(t, err, driver.ErrUnavailable)
			wantOutage(t, store, "any")

			healthyNode := store.Node(driver.Key{Name: healthyKey})
			if healthyNode == "" || healthyNode == store.Node(driver.Key{Name: "any"}) {
				t.Errorf("the healthy master is called %q, so it would share a breaker", healthyNode)
			}
		}
	}
	runConcurrently(t, tests)
}

// A master without a replica has failed. The fallback serves its keys, and only those.
func TestCluster_FallbackServesFailedMaster(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		cluster := redistest.StartCluster(t, 3, 0, redistest.WithArgs("--cluster-require-full-coverage", "no"))
		newEngine := func() *core.Locks {
			locks, err := core.New(fallback.Wrap(open(t, cluster.Client()), fallback.WithLogger(discardLogger)), core.WithLogger(discardLogger))
			must(t, err)
			t.Cleanup(func() { locks.Close(t.Context()) })
			return locks
		}
		wantLease := func(locks *core.Locks, key string, degraded bool) {
			lease, err := locks.Acquire(t.Context(), key, core.WithWait(8*time.Second))
			must(t, err)
			if lease.Degraded() && !degraded {
				redistest.Strict(t).Errorf("%s: the fallback serves a key of a healthy master", key)
			}
			if !lease.Degraded() && degraded {
				t.Errorf("%s: the lease is not degraded", key)
			}
			must(t, lease.Release(t.Context()))
		}

		// The key a is in the last third of the slots, and b and f are in the first.
		running := newEngine()
		wantLease(running, "b", false)
		witness := cluster.MasterFor("a").Client()
		cluster.MasterFor("b").Kill()
		eventually(t, "the master is marked as failed", func() bool {
			return strings.Contains(witness.ClusterNodes(t.Context()).Val(), "master,fail ")
		})

		for _, locks := range []*core.Locks{running, newEngine()} {
			wantLease(locks, "b", true)
			wantLease(locks, "f", true)
			wantLease(locks, "a", false)
		}
	})
}
