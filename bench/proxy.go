package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"runtime"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

type proxySettings struct {
	Listen, Upstream string
	Delay            time.Duration
}

// startProxy returns an address at which the replies of upstream arrive late by delay. Unlike
// redistest's proxy it is exact to well under a millisecond, and runs in another process, so that its
// CPU time and allocations are not counted as the client's.
func (b *bench) startProxy(upstream string, delay time.Duration) (addr string) {
	addr = fmt.Sprintf("127.0.0.1:%d", redistest.Port(b))
	proxy := startChild(proxyRole, proxySettings{addr, upstream, delay})
	proxy.waitUntilReady()

	b.Cleanup(func() {
		proxy.proceed()
		proxy.finish(10*time.Second, new(struct{}))
	})
	return addr
}

func runProxy(s proxySettings) struct{} {
	// A goroutine in sleepExactly keeps its scheduler slot for a while, so provide plenty.
	runtime.GOMAXPROCS(32)

	listener, err := net.Listen("tcp", s.Listen)
	check(err)
	go func() {
		for {
			client, err := listener.Accept()
			check(err)
			go s.forward(client)
		}
	}()

	waitForParent()
	return struct{}{}
}

func (s proxySettings) forward(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", s.Upstream)
	check(err)
	go func() {
		_, _ = io.Copy(server, client)
		server.Close()
	}()

	// Reading goes on while replies wait, so that each is late by the same time.
	type reply struct {
		data []byte
		due  time.Time
	}
	replies := make(chan reply, 1024)
	go func() {
		defer close(replies)
		buffer := make([]byte, 64<<10)
		for {
			n, err := server.Read(buffer)
			if err != nil {
				return
			}
			replies <- reply{bytes.Clone(buffer[:n]), time.Now().Add(s.Delay)}
		}
	}()

	for r := range replies {
		sleepExactly(time.Until(r.due))
		_, _ = client.Write(r.data) // the copy above notices a client that has gone
	}
}
