package main

import (
	"io"
	"net"
	"sync"
)

// link is the network between the shop and Redis: a proxy that drops every connection while it is down.
type link struct {
	listener  net.Listener
	redisAddr string
	running   sync.WaitGroup

	mu      sync.Mutex
	isDown  bool
	clients []net.Conn // accepted since the link last came up
}

func startLink(redisAddr string) (*link, error) {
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
	l := &link{listener: listener, redisAddr: redisAddr}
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

func (l *link) addr() string { return l.listener.Addr().String() }

func (l *link) forward(client net.Conn) {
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

// admit reports whether the link is up, and then records client so that setDown can drop it.
func (l *link) admit(client net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isDown {
		l.clients = append(l.clients, client)
	}
	return !l.isDown
}

func (l *link) setDown(isDown bool) {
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

func (l *link) close() {
	_ = l.listener.Close()
	l.setDown(true)
	l.running.Wait()
}
