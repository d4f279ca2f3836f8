package adaptertest

import (
	"context"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Feature is the cases of one feature. Every adapter runs them in a test of the feature's name, so that
// -run TestReplay selects all of ReplayCases.
type Feature struct {
	common []commonCase
	http   []httpCase
	redis  []redisCase
	// needsReplay excludes an Adapter that streams.
	needsReplay bool
	// onFakeClock excludes Redis, because a socket stops that clock.
	onFakeClock bool
}

// A commonCase needs only a call and a response, so it applies to HTTP and RPC.
type commonCase struct {
	name string
	run  func(*testing.T, Adapter)
}

// An httpCase runs once for each version of HTTP.
type httpCase struct {
	name string
	run  func(t *testing.T, h HTTP, proto string)
}

// A redisCase gets a server of its own, which it may stop.
type redisCase struct {
	name string
	run  func(*testing.T, HTTP, *redistest.Server)
}

// RunRPC runs the common cases on each of an RPC adapter's kinds of call.
func (f Feature) RunRPC(t *testing.T, adapters map[string]Adapter) {
	for name, a := range adapters {
		if f.appliesTo(a) {
			t.Run(name, func(t *testing.T) { f.runCommon(t, a) })
		}
	}
}

// RunHTTP runs the cases over HTTP/1.1 and HTTP/2, and the common ones again on a real Redis server.
func (f Feature) RunHTTP(t *testing.T, h HTTP) {
	discardLogs(t)
	f.runInMemory(t, h)
	if !h.NoRedis && !f.onFakeClock {
		f.runOnRedis(t, h)
	}
}

func (f Feature) appliesTo(a Adapter) bool { return !f.needsReplay || !a.Streams }

func (f Feature) runCommon(t *testing.T, a Adapter) {
	for _, c := range f.common {
		t.Run(c.name, func(t *testing.T) { c.run(t, namingMissing(a)) })
	}
}

func (f Feature) runInMemory(t *testing.T, h HTTP) {
	protos := []string{"HTTP/1.1", "HTTP/2.0"}
	if h.Buffered {
		protos = protos[:1] // the framework would get the same requests again
	}

	for _, proto := range protos {
		t.Run(strings.ReplaceAll(proto, "/", ""), func(t *testing.T) {
			f.runCommon(t, h.adapter(proto))
			for _, c := range f.http {
				t.Run(c.name, func(t *testing.T) { c.run(t, h, proto) })
			}
		})
	}
}

func (f Feature) runOnRedis(t *testing.T, h HTTP) {
	if len(f.common) > 0 {
		t.Run("Redis", func(t *testing.T) { f.runCommon(t, h.onRedis(redistest.Start(t))) })
	}
	for _, c := range f.redis {
		t.Run(c.name, func(t *testing.T) { c.run(t, h, redistest.Start(t)) })
	}
}

func (h HTTP) onRedis(server *redistest.Server) Adapter {
	rdb := server.Client()
	a := h.adapter("HTTP/1.1")
	// Each store gets a new client, because go-redis 9.17 races if it clones one that is connecting.
	a.Locks = func(t *testing.T) *core.Locks { return locksOn(t, core.Redis(server.Client())) }
	a.Lose = func(ctx context.Context, _ *core.Locks, _ string) error {
		return rdb.FlushDB(ctx).Err()
	}
	return a
}

type contractCase struct {
	name string
	run  func(*testing.T, Contract)
}

// run runs cases on a real Redis server.
func (c Contract) run(t *testing.T, cases []contractCase) {
	discardLogs(t)
	server := redistest.Start(t)
	c.Locks = func(t *testing.T) *core.Locks { return locksOn(t, core.Redis(server.Client())) }

	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) { test.run(t, failingOnMissing(t, c)) })
	}
}
