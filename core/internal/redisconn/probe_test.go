package redisconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// unclosableConn is a connection of a custom dialer whose Close panics.
type unclosableConn struct {
	net.Conn
	panics *atomic.Int64
}

func (c unclosableConn) Close() error {
	c.panics.Add(1)
	panic("the gauge is nil")
}

// Each case closes the connection on a different goroutine, where the panic would end the process.
func TestProbe_ClosePanics(t *testing.T) {
	for _, c := range []struct {
		name     string
		dialTime time.Duration
		start    func(*redis.Options)
	}{
		{"late dial", 2 * probeDialTimeout, func(o *redis.Options) { newServerHealth(o).startProbe() }},
		{"RedLock", 0, func(o *redis.Options) { newServerHealth(o).timeProbeOnce() }},
		{"Sentinel", 0, func(o *redis.Options) {
			o.Addr = sentinelAddr
			newServerHealth(o).noteUse(time.Now())
		}},
		{"Cluster", 0, func(o *redis.Options) {
			newSeedHealth(&redis.ClusterOptions{Addrs: []string{"seed"}, Dialer: o.Dialer}).startProbe()
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var panics atomic.Int64
				c.start(&redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) {
					time.Sleep(c.dialTime)
					conn, _ := net.Pipe()
					return unclosableConn{conn, &panics}, nil
				}})

				time.Sleep(c.dialTime + probeReplyTimeout)
				synctest.Wait()
				if got := panics.Load(); got != 1 {
					t.Errorf("Close panicked %d times, want once", got)
				}
			})
		})
	}
}

// panickingSessionCache panics when the server sends a ticket. TLS 1.3 does that after the handshake,
// so the panic comes from a read instead of the dial.
type panickingSessionCache struct{ hasPanicked atomic.Bool }

func (*panickingSessionCache) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

func (c *panickingSessionCache) Put(string, *tls.ClientSessionState) {
	c.hasPanicked.Store(true)
	panic("the map is nil")
}

func TestProbe_PanicAtLastKnownMasterIsNoOutage(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		cert := redistest.NewCertificate(t)
		_, addr := redistest.StartTLS(t, cert)
		var cache panickingSessionCache
		master := &sentinelMaster{
			dial:      func(context.Context) (net.Conn, error) { return nil, errors.New("no sentinel replies") },
			tlsConfig: cert.Config(),
		}
		master.tlsConfig.ClientSessionCache = &cache
		master.addr.Store(&addr)

		if got := master.probe().state; got != stateUnknown {
			t.Errorf("the probe found the state %d, want %d (unknown)", got, stateUnknown)
		}
		if !cache.hasPanicked.Load() {
			t.Error("the session cache was never given a ticket")
		}
	})
}
