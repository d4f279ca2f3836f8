package redistest

import (
	"bytes"
	"crypto/tls"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Proxy is an in-process TCP proxy that injects faults between clients and a server.
type Proxy struct {
	t              testing.TB
	addr, upstream string
	tlsConfig      *tls.Config // nil unless the proxy terminates TLS

	mu       sync.Mutex // guards the fields below
	listener net.Listener
	conns    map[net.Conn]bool
	dropped  [2]bool // by direction
	latency  time.Duration
	running  sync.WaitGroup
}

// The directions.
const (
	requests = iota
	replies
)

// Proxy starts a proxy in front of the server. It survives restarts of the server.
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

// Addr returns the address of the proxy.
func (p *Proxy) Addr() string { return p.addr }

// NewClient returns a client that connects through the proxy. It is closed when the test ends. mod
// may be nil.
func (p *Proxy) NewClient(mod func(*redis.Options)) *redis.Client {
	opts := &redis.Options{Addr: p.Addr()}
	if mod != nil {
		mod(opts)
	}
	rdb := redis.NewClient(opts)
	p.t.Cleanup(func() { _ = rdb.Close() })
	return rdb
}

// Cut drops all data in both directions, like a network partition. Connections stay open, and new
// ones are accepted.
func (p *Proxy) Cut() { p.drop(true, true) }

// CutReplies drops only replies, so the server executes commands without the client knowing.
func (p *Proxy) CutReplies() { p.drop(false, true) }

func (p *Proxy) drop(direction ...bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, dropped := range direction {
		p.dropped[i] = p.dropped[i] || dropped
	}
}

// Latency delays all further replies by d.
func (p *Proxy) Latency(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latency = d
}

// Refuse closes every connection and refuses new ones, like a server that is down.
func (p *Proxy) Refuse() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuseLocked()
}

func (p *Proxy) refuseLocked() {
	if p.listener != nil {
		_ = p.listener.Close()
		p.listener = nil
	}
	for conn := range p.conns {
		_ = conn.Close()
	}
	clear(p.conns)
}

// Restore removes all faults. It closes connections that were cut, because their streams have gaps.
func (p *Proxy) Restore() {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dropped != [2]bool{} {
		p.refuseLocked()
	}
	p.dropped, p.latency = [2]bool{}, 0
	if p.listener != nil {
		return
	}
	// A child process between its fork and its exec may still hold the old listener.
	err := poll(startTimeout, func() (err error) {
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

// connect forwards between a client and the server until one of them closes its connection.
func (p *Proxy) connect(listener net.Listener, client net.Conn) {
	defer client.Close()
	server, err := net.DialTimeout("tcp", p.upstream, time.Second)
	if err != nil {
		return
	}
	defer server.Close()
	defer p.untrack(client, server)
	if !p.track(listener, client, server) {
		return // Refuse was called after Accept
	}
	ended := make(chan struct{}, 2)
	forward := func(to, from net.Conn, direction int) {
		p.running.Go(func() { p.forward(to, from, direction); ended <- struct{}{} })
	}
	forward(server, client, requests)
	forward(client, server, replies)
	<-ended
}

func (p *Proxy) track(listener net.Listener, conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range conns {
		p.conns[conn] = true
	}
	return p.listener == listener
}

func (p *Proxy) untrack(conns ...net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range conns {
		delete(p.conns, conn)
	}
}

// chunk is the data of one read, and the time at which to forward it.
type chunk struct {
	data []byte
	due  time.Time
}

// forward copies one direction. It keeps reading while chunks wait, so that all have the same
// delay.
func (p *Proxy) forward(to, from net.Conn, direction int) {
	chunks := make(chan chunk, 1024)
	p.running.Go(func() {
		defer close(chunks)
		data := make([]byte, 16<<10)
		for {
			n, err := from.Read(data)
			if err != nil {
				return
			}
			chunks <- chunk{bytes.Clone(data[:n]), time.Now().Add(p.delayOf(direction))}
		}
	})
	for next := range chunks {
		time.Sleep(time.Until(next.due))
		if !p.drops(direction) {
			_, _ = to.Write(next.data) // the reader notices a closed connection
		}
	}
}

func (p *Proxy) drops(direction int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dropped[direction]
}

func (p *Proxy) delayOf(direction int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if direction == requests {
		return 0
	}
	return p.latency
}
