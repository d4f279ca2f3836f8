// Package redisstore stores locks on one Redis server, a Sentinel set or a Cluster.
//
// A call of a [Store] method becomes a request. The router finds the key's server, retries and
// classifies errors. A node combines concurrent requests to one server into pipelines, and its
// health decides whether a missing reply is an outage.
package redisstore

import (
	"context"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// Store implements [driver.Backend], [driver.Checker], [driver.Inspector] and [driver.Sharded].
type Store struct {
	name    string
	router  router
	scripts scripts
	watcher watcher

	// Plain commands cannot acquire a lock while the fence counter is ahead of the server's clock, as
	// on the slowest node of a RedLock. counterAheadAt is the deadline, in Unix seconds, of the latest
	// request that found it so. Other requests of that second go straight to the script.
	counterAheadAt atomic.Int64
	// timeRefused is set once the server has refused TIME, which plain commands need.
	timeRefused atomic.Bool

	rank, nodes int     // see NewNode
	nodeHealth  *health // that of the server, if this is a node of a RedLock; may be nil
}

// scripts are the Lua scripts of one protocol.
type scripts struct{ acquire, extend, release, inspect *script }

var nativeScripts = scripts{
	acquire: newScript("acquire.lua", waitQueue, ""),
	extend:  newScript("extend.lua", waitQueue, ""),
	release: newScript("release.lua", waitQueue, ""),
	inspect: newScript("inspect.lua", waitQueue, ""),
}

// New returns a store that uses rdb. It neither closes nor changes the client.
func New(rdb redis.UniversalClient) *Store {
	s := &Store{name: "redis", scripts: nativeScripts, nodes: 1}
	s.router.init(rdb)

	// go-redis 9.17 crashes when a client that WithTimeout has returned subscribes.
	if entry := s.router.entry; entry != nil && (entry.pool == nil || poolStats(entry.pool) != nil) {
		s.watcher.rdb = rdb
	}
	return s
}

// NewNode is like [New] for one server of a RedLock. The fencing tokens that it issues to readers
// are congruent to rank modulo nodes.
func NewNode(rdb redis.UniversalClient, rank, nodes int) *Store {
	s := New(rdb)
	s.rank, s.nodes = rank, nodes
	if s.router.cluster != nil {
		s.router.unusable = unsafeClient("a Cluster cannot be a node of a RedLock, because it moves keys: use a client of one server")
	} else if s.router.entry != nil {
		s.nodeHealth = s.router.entry.health
	}
	return s
}

// Check returns an error if the client cannot be used.
func (s *Store) Check() error { return s.router.unusable }

// Name returns the name of the backend.
func (s *Store) Name() string { return s.name }

// Node returns the address of the key's master in a Cluster, or "" if that is not known.
func (s *Store) Node(key driver.Key) string {
	if s.router.cluster == nil {
		return ""
	}
	return s.router.masterAddr(keysOf(key))
}

// Close closes the pub/sub connection.
func (s *Store) Close() error { return s.watcher.close() }

// Do runs a command on a store of one server.
func (s *Store) Do(ctx context.Context, command redis.Cmder) error {
	r := newRequest(ctx, driver.Key{})
	if err := s.router.prepare(r); err != nil {
		return err
	}
	if err := s.router.executeCommand(r, command); err != nil {
		return s.router.classifyError(r, err)
	}
	s.router.metReplica.Store(false) // a store that only runs commands never notes a write
	return nil
}

// isBatchable reports whether h is stored as a plain string, so that it can share commands.
func (s *Store) isBatchable(h driver.Hold) bool {
	return h.Kind == driver.Exclusive && h.Join == "" && s.scripts == nativeScripts
}

// hearsReleases reports whether Watch can be expected to report a release. Hooks rewrite the name
// of the channel in a script, but never see a subscription.
func (s *Store) hearsReleases() bool { return s.watcher.works() && !s.router.rewritesKeys() }

// Extend implements [driver.Backend].
func (s *Store) Extend(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	r := requestFor(ctx, h)
	if s.isBatchable(h) {
		r.batch = renewals
	}
	if s.scripts == nativeScripts {
		r.keyScope = allKeysOrLock // the script needs the other keys only to save the fencing token
	}
	if err := s.router.prepare(r); err != nil {
		return grant, err
	}

	reply, err := s.scripts.extend.run(&s.router, r)
	if err != nil {
		return grant, err
	}
	return driver.Grant{Fence: h.Fence}, reply.err(r)
}
