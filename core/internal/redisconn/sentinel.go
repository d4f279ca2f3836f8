package redisconn

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// sentinelAddr is what go-redis puts into Options.Addr of a client made by NewFailoverClient.
const sentinelAddr = "FailoverClient"

// sentinelMaster remembers the address of a Sentinel set's master. go-redis asks the sentinels for
// every new connection, so a failure to connect may be theirs. The address makes it possible to
// check the master without them.
type sentinelMaster struct {
	dial      dialFunc // asks the sentinels, then dials the master
	tlsConfig *tls.Config

	addr        atomic.Pointer[string]    // nil until it is known
	nextRefresh atomic.Pointer[time.Time] // nil: at once
	// refreshed is closed when the latest refresh has ended. It is nil before the first.
	refreshed atomic.Pointer[chan struct{}]
}

const (
	masterRefreshInterval = 10 * time.Second
	masterRefreshBackoff  = 2 * time.Second
)

// refresh looks up the master's address in the background, if that is due.
func (m *sentinelMaster) refresh(now time.Time) {
	due := m.nextRefresh.Load()
	if due != nil && now.Before(*due) {
		return
	}
	if retry := now.Add(masterRefreshBackoff); !m.nextRefresh.CompareAndSwap(due, &retry) {
		return
	}

	done := make(chan struct{})
	m.refreshed.Store(&done)
	go tryClient(func() {
		defer close(done)
		if conn, err := connect(m.dial); err == nil {
			m.remember(conn.RemoteAddr())
			_ = conn.Close()
			next := now.Add(masterRefreshInterval)
			m.nextRefresh.Store(&next)
		}
	})
}

func (m *sentinelMaster) remember(remote net.Addr) {
	tcp, ok := remote.(*net.TCPAddr)
	if !ok {
		return
	}
	addr := tcp.String()
	if known := m.addr.Load(); known != nil && *known == addr {
		return
	}

	// Behind a tunnel the peer is not Redis. An address that cannot be probed must not be used.
	m.addr.Store(nil)
	if m.pingDirectly(addr).state == stateUp {
		m.addr.Store(&addr)
	}
}

func (m *sentinelMaster) pingDirectly(addr string) probeResult {
	conn, err := connect(directDialer("tcp", addr, m.tlsConfig))

	// The certificate is usually issued for a name. Presenting it is proof of life all the same.
	var unverified *tls.CertificateVerificationError
	switch {
	case errors.As(err, &unverified):
		return probeResult{state: stateUp}
	case err != nil:
		return resultOf(err)
	}
	return pingConn(conn)
}

// probe checks the master that the sentinels name or, if they do not, the one they named last.
func (m *sentinelMaster) probe() probeResult {
	const hint = "the sentinels did not name a master in time"

	lastKnown := make(chan probeResult, 1)
	if addr := m.addr.Load(); addr != nil {
		go func() {
			defer close(lastKnown)
			tryClient(func() { lastKnown <- m.pingDirectly(*addr) })
		}()
	} else {
		lastKnown <- probeResult{}
	}
	m.nextRefresh.Store(nil) // a failover may be under way

	conn, err := connect(m.dial)
	if err == nil {
		return pingConn(conn)
	}

	// go-redis wraps the errors of sentinels, but not that of dialing the master.
	if op, ok := err.(*net.OpError); ok && op.Op == "dial" && !op.Timeout() { //nolint:errorlint // see above
		return resultOf(err)
	}
	return probeResult{state: (<-lastKnown).state, hint: hint}
}
