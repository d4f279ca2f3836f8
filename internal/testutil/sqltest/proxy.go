package sqltest

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// Delay describes a proxy that works like a long cable: every byte arrives late by the same time,
// however many others are on their way. It knows no protocol.
type Delay struct {
	// Network is "unix" or "tcp", for both addresses.
	Network, Listen, Upstream string
	// Requests and Replies are the delays of the two directions.
	Requests, Replies time.Duration
	// Sleep replaces [time.Sleep], which may wake up a millisecond late.
	Sleep func(time.Duration)
}

// Start starts the proxy. It survives restarts of the server. stop closes its connections, and waits
// for its goroutines.
func (d Delay) Start() (stop func(), err error) {
	if d.Sleep == nil {
		d.Sleep = time.Sleep
	}
	listener, err := net.Listen(d.Network, d.Listen)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { d.connect(ctx, client) })
		}
	})

	return func() {
		listener.Close()
		cancel()
		running.Wait()
	}, nil
}

// connect forwards between a client and the server until one of them closes, or ctx ends.
func (d Delay) connect(ctx context.Context, client net.Conn) {
	server, err := net.Dial(d.Network, d.Upstream)
	if err != nil {
		client.Close()
		return
	}
	defer context.AfterFunc(ctx, func() {
		client.Close()
		server.Close()
	})()

	var requests sync.WaitGroup
	requests.Go(func() { d.forward(server, client, d.Requests) })
	d.forward(client, server, d.Replies)
	requests.Wait()
}

// forward copies one direction. When from ends, it delivers what is on its way and then closes to.
func (d Delay) forward(to, from net.Conn, delay time.Duration) {
	defer to.Close()
	if delay == 0 {
		_, _ = io.Copy(to, from)
		return
	}

	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}()

	for c := range chunks {
		d.Sleep(time.Until(c.due))
		_, _ = to.Write(c.data) // the other direction notices a closed connection
	}
}
