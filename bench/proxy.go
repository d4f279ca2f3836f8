package main

import (
	"fmt"
	"runtime"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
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
	b.keepUntilCleanup(startChild(proxyRole, proxySettings{addr, upstream, delay}))
	return addr
}

// proxyThreads is plenty, because a goroutine in sleepExactly keeps its scheduler slot for a while.
const proxyThreads = 32

func runProxy(s proxySettings) struct{} {
	runtime.GOMAXPROCS(proxyThreads)
	stop, err := sqltest.Delay{Network: "tcp", Listen: s.Listen, Upstream: s.Upstream, Replies: s.Delay, Sleep: sleepExactly}.Start()
	check(err)
	defer stop()

	waitForParent()
	return struct{}{}
}
