//go:build unix

package pglock_test

import (
	"bytes"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

// proxy forwards connections to a server, like the address that follows a primary.
type proxy struct {
	socket string

	mu       sync.Mutex
	changed  sync.Cond
	upstream string
	silent   bool
	marker   []byte // the next statement that contains it loses its reply
	freezeAt []byte // after the next statement that contains it, its client seems frozen
	accepted int    // connections
	requests int    // writes of clients, each of which starts a round trip
}

func startProxy(t *testing.T, upstream string) *proxy {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "latchkit-proxy-") // the path of t.TempDir is too long for a socket
	must(t, err)
	p := &proxy{socket: filepath.Join(dir, sqltest.PostgresSocketName), upstream: upstream}
	p.changed.L = &p.mu
	listener, err := net.Listen("unix", p.socket)
	must(t, err)

	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(client)
		}
	}()
	t.Cleanup(func() {
		p.setSilent(false)
		listener.Close()
		os.RemoveAll(dir)
	})
	return p
}

func (p *proxy) locked(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fn()
	p.changed.Broadcast()
}

// redirect sends new connections to another server.
func (p *proxy) redirect(upstream string) { p.locked(func() { p.upstream = upstream }) }

// setSilent holds back what clients send, until it is called with false.
func (p *proxy) setSilent(silent bool) { p.locked(func() { p.silent = silent }) }

// loseReply closes the connection of the next statement that contains marker, once it has run.
func (p *proxy) loseReply(marker string) { p.locked(func() { p.marker = []byte(marker) }) }

// freezeAfter drops all that a client sends after the next statement that contains marker.
func (p *proxy) freezeAfter(marker string) { p.locked(func() { p.freezeAt = []byte(marker) }) }

func (p *proxy) countConnections() (n int) {
	p.locked(func() { n = p.accepted })
	return n
}

func (p *proxy) countRequests() (n int) {
	p.locked(func() { n = p.requests })
	return n
}

func (p *proxy) serve(client net.Conn) {
	defer client.Close()
	var upstream string
	p.locked(func() { upstream = p.upstream; p.accepted++ })
	server, err := net.Dial("unix", upstream)
	if err != nil {
		return
	}

	losesReply := false // guarded by mu
	go func() {
		defer server.Close()
		isFrozen := false
		forward(server, client, func(request []byte) bool {
			if isFrozen {
				io.Copy(io.Discard, client)
				return false
			}
			p.locked(func() {
				for p.silent {
					p.changed.Wait()
				}
				p.requests++
				if p.freezeAt != nil && bytes.Contains(request, p.freezeAt) {
					p.freezeAt, isFrozen = nil, true
				}
				if p.marker != nil && bytes.Contains(request, p.marker) {
					p.marker, losesReply = nil, true
				}
			})
			return true
		})
	}()
	forward(client, server, func([]byte) (deliver bool) {
		p.locked(func() { deliver = !losesReply })
		return deliver
	})
}

// forward copies until a connection fails or allow reports false.
func forward(to, from net.Conn, allow func(data []byte) bool) {
	buffer := make([]byte, 16<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil || !allow(buffer[:n]) {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}
