package redistest

import (
	"crypto/tls"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Proxy stands between clients and a server, in this process, and harms what passes.
type Proxy struct {
	t              testing.TB
	addr, upstream string
	tlsConfig      *tls.Config // nil unless the proxy terminates TLS

	mu       sync.Mutex // guards what follows
	listener net.Listener
	conns    map[net.Conn]bool
	lost     [2]bool // by direction
	late     time.Duration
	running  sync.WaitGroup
}

// The directions.
const (
	requests = iota
	replies
)

// Proxy starts a proxy in front of the server. It stays when the server restarts.
func (s *Server) Proxy(t testing.TB) *Proxy {
	t.Helper()
	return startProxy(t, s.Addr(), nil)
}

// TLSProxy starts a proxy that terminates TLS in front of the server.
func (s *Server) TLSProxy(t testing.TB, c *Certificate) *Proxy {
	t.Helper()
	return startProxy(t, s.Addr(), c.Config())
}

// Proxy starts another proxy in front of p, for example to delay its TLS handshake.
func (p *Proxy) Proxy(t testing.TB) *Proxy {
	t.Helper()
	return startProxy(t, p.addr, nil)
}

func startProxy(t testing.TB, upstream string, tlsConfig *tls.Config) *Proxy {
	t.Helper()
	port, err := takePort()
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{t: t, addr: loopback(port), upstream: upstream, tlsConfig: tlsConfig, conns: map[net.Conn]bool{}}
	p.Restore()
	t.Cleanup(func() {
		p.Refuse()
		p.running.Wait()
		returnPort(port)
	})
	return p
}

// Addr is where clients reach the server through the proxy.
func (p *Proxy) Addr() string { return p.addr }

// NewClient is a new client of the server through the proxy, closed at the end of the test. mod may be nil.
func (p *Proxy) NewClient(mod func(*redis.Options)) *redis.Client {
	opts := &redis.Options{Addr: p.Addr()}
	if mod != nil {
		mod(opts)
	}
	rdb := redis.NewClient(opts)
	p.t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// Cut lets nothing through in either direction, like a network that has lost its way: connections stay open, new ones
// open too, and nobody is told.
func (p *Proxy) Cut() { p.lose(true, true) }

// CutReplies lets requests through and loses the replies: the server does what it is asked, and the client never knows.
func (p *Proxy) CutReplies() { p.lose(false, true) }

func (p *Proxy) lose(direction ...bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, lost := range direction {
		p.lost[i] = p.lost[i] || lost
	}
}

// Latency makes replies late by d from now on. Zero takes that back.
func (p *Proxy) Latency(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.late = d
}

// Refuse closes every connection and refuses new ones, like a server that is not there.
func (p *Proxy) Refuse() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuse()
}

func (p *Proxy) refuse() {
	if p.listener != nil {
		_ = p.listener.Close()
		p.listener = nil
	}
	for conn := range p.conns {
		_ = conn.Close()
	}
	clear(p.conns)
}

// Restore takes back whatever was done. Connections that were cut are closed by it: what they lost would be missing in
// the middle of a stream.
func (p *Proxy) Restore() {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost != [2]bool{} {
		p.refuse()
	}
	p.lost, p.late = [2]bool{}, 0
	if p.listener != nil {
		return
	}
	// A child of this process that stands between its fork and its exec may have the old listener still.
	err := poll(startLimit, func() (err error) {
		p.listener, err = net.Listen("tcp", p.addr)
		return err
	})
	if err != nil {
		p.listener = nil
		p.t.Fatalf("redistest: proxy: %v", err)
	}
	listener := p.listener
	p.running.Go(func() { p.serve(listener) })
}

func (p *Proxy) serve(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		if p.tlsConfig != nil {
			client = tls.Server(client, p.tlsConfig)
		}
		p.running.Go(func() { p.connect(listener, client) })
	}
}

// connect joins a client to the server, until one of them closes its connection.
func (p *Proxy) connect(listener net.Listener, client net.Conn) {
	defer client.Close()
	server, err := net.DialTimeout("tcp", p.upstream, time.Second)
	if err != nil {
		return
	}
	defer server.Close()
	defer p.forget(client, server)
	if !p.keep(listener, client, server) {
		return // refused since it was accepted
	}
	ended := make(chan struct{}, 2)
	pass := func(to, from net.Conn, direction int) {
		p.running.Go(func() { p.pass(to, from, direction); ended <- struct{}{} })
	}
	pass(server, client, requests)
	pass(client, server, replies)
	<-ended
}

func (p *Proxy) keep(listener net.Listener, conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range conns {
		p.conns[conn] = true
	}
	return p.listener == listener
}

func (p *Proxy) forget(conns ...net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range conns {
		delete(p.conns, conn)
	}
}

// piece is what was read at once, and when it may go on.
type piece struct {
	data []byte
	due  time.Time
}

// pass reads on while pieces wait, so that each is late by the same time.
func (p *Proxy) pass(to, from net.Conn, direction int) {
	pieces := make(chan piece, 1024)
	p.running.Go(func() {
		defer close(pieces)
		for {
			data := make([]byte, 16<<10)
			n, err := from.Read(data)
			if err != nil {
				return
			}
			pieces <- piece{data[:n], time.Now().Add(p.lateness(direction))}
		}
	})
	for next := range pieces {
		time.Sleep(time.Until(next.due))
		if !p.loses(direction) {
			_, _ = to.Write(next.data) // who has gone is noticed by reading
		}
	}
}

func (p *Proxy) loses(direction int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lost[direction]
}

func (p *Proxy) lateness(direction int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if direction == requests {
		return 0
	}
	return p.late
}
