// Package embedded runs a Redis inside the process, so that the examples work on a machine without
// one. It is miniredis on loopback, with a running clock.
package embedded

import (
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// Start starts an empty server. stop closes it and all its connections.
func Start() (addr string, stop func(), err error) {
	m, err := miniredis.Run()
	if err != nil {
		return "", nil, err
	}

	c := &clock{server: m}
	c.advance()
	m.ClockTTL(true)
	m.Server().SetPreHook(c.before)
	return m.Addr(), m.Close, nil
}

// clock sets the time of a miniredis, which does not advance by itself, to the present before each
// command of a client.
//
// As in Redis, time is frozen during a script and during EXEC, so a key that a script has seen cannot
// expire before the script ends. That rules out ClockTTL alone, which reads the system's clock at
// every access. A ticker would not work either: a TTL would count from the last tick, and end early.
//
// The time comes from the monotonic clock, so that a step of the wall clock ends no lease.
type clock struct {
	server *miniredis.Miniredis

	mu      sync.Mutex
	clients sync.Map // *server.Peer of each connection
}

// before runs before each command, including those that a script calls.
func (c *clock) before(peer *server.Peer, _ string, _ ...string) (done bool) {
	if c.fromClient(peer) {
		c.advance()
	}
	return false
}

// fromClient reports whether a command comes from a connection rather than from a running script. A
// script holds miniredis' lock, so setting the time there would deadlock. Only a connection's first
// command comes without a Ctx, which is how connections are recognized.
func (c *clock) fromClient(peer *server.Peer) bool {
	if peer.Ctx != nil {
		_, known := c.clients.Load(peer)
		return known
	}

	if _, known := c.clients.LoadOrStore(peer, true); !known {
		peer.OnDisconnect(func() { c.clients.Delete(peer) })
	}
	return true
}

// advance holds mu, so that a command that is delayed between reading and setting the time cannot
// set the clock back.
func (c *clock) advance() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server.SetTime(now())
}

var start = time.Now()

func now() time.Time { return start.Add(time.Since(start)) }
