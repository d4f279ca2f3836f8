// Package link lets an example lose its Redis without stopping the server.
package link

import (
	"io"
	"net"
	"sync"
)

// Link is the network between a service and Redis: a proxy that drops every connection while it is down.
type Link struct {
	listener  net.Listener
	redisAddr string
	running   sync.WaitGroup

	mu      sync.Mutex
	isDown  bool
	clients []net.Conn // accepted since the link last came up
}

// Start returns a Link to redisAddr that is up. It fails if nothing listens there.
func Start(redisAddr string) (*Link, error) {
	// The fallback would take a wrong address for an outage.
	check, err := net.Dial("tcp", redisAddr)
	if err != nil {
		return nil, err
	}
	_ = check.Close()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l := &Link{listener: listener, redisAddr: redisAddr}
	l.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			l.running.Go(func() { l.forward(client) })
		}
	})
	return l, nil
}

// Addr returns the address that a client uses instead of the server's.
func (l *Link) Addr() string { return l.listener.Addr().String() }

func (l *Link) forward(client net.Conn) {
	defer client.Close()
	if !l.admit(client) {
		return
	}

	server, err := net.Dial("tcp", l.redisAddr)
	if err != nil {
		return
	}
	l.running.Go(func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	})
	_, _ = io.Copy(client, server)
}

// admit reports whether the link is up, and then records client so that SetDown can drop it.
func (l *Link) admit(client net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isDown {
		l.clients = append(l.clients, client)
	}
	return !l.isDown
}

// SetDown takes the link down, which drops its connections, or brings it up again.
func (l *Link) SetDown(isDown bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isDown = isDown
	if isDown {
		for _, client := range l.clients {
			_ = client.Close()
		}
		l.clients = nil
	}
}

// Close drops all connections, and returns when the proxy has stopped.
func (l *Link) Close() {
	_ = l.listener.Close()
	l.SetDown(true)
	l.running.Wait()
}
