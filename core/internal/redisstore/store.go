// Package redisstore stores locks on one Redis server, a Sentinel set or a Cluster.
//
// It has the lock protocol: the keys, the stored values, the commands and Lua scripts of each
// operation, and the meaning of their replies. A call of a [Store] method becomes a request, which
// package redisconn sends. A request may be sent more than once. That is safe, because an owner that
// already holds the key is granted it again.
package redisstore

import (
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisconn"
)

// Store implements [driver.Backend], [driver.Checker], [driver.Inspector] and [driver.Sharded].
type Store struct {
	name     string
	router   *redisconn.Router
	scripts  scripts
	unusable error // why the client cannot be used, or nil

	counterPerSlot atomic.Bool // each slot has its own fence counter, and no command crosses slots
	counterKnown   atomic.Bool // a script has shown whether counterPerSlot is needed

	// Plain commands cannot acquire a lock while the fence counter is ahead of the server's clock, as
	// on the slowest node of a RedLock. counterAheadAt is the deadline, in Unix seconds, of the latest
	// request that found it so. Other requests of that second go straight to the script.
	counterAheadAt atomic.Int64
	// timeRefused is set once the server has refused TIME, which plain commands need.
	timeRefused atomic.Bool

	rank, nodes int // see NewNode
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
	router := redisconn.New(rdb)
	s := &Store{name: "redis", router: router, scripts: nativeScripts, unusable: router.Check(), nodes: 1}
	s.counterPerSlot.Store(router.IsCluster())
	return s
}

// Check returns an error if the client cannot be used.
func (s *Store) Check() error { return s.unusable }

// Name returns the name of the backend.
func (s *Store) Name() string { return s.name }

// Node returns the address of the key's master in a Cluster, or "" if that is not known.
func (s *Store) Node(key driver.Key) string {
	if !s.router.IsCluster() {
		return ""
	}
	keys := keysOf(key)
	return s.router.MasterAddr(keys.lock, keys.slot)
}

// Watch implements [driver.Backend]. A release is announced on a channel with the name of the wait
// queue.
func (s *Store) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	return s.router.Subscribe(keysOf(key).companion(waitQueue), wake)
}

// Router returns the router through which the store sends its commands.
func (s *Store) Router() *redisconn.Router { return s.router }

// Close closes the pub/sub connection, unless another engine on the same store still watches a key.
func (s *Store) Close() error { return s.router.Close() }

// prepare must be called before r is first sent.
func (s *Store) prepare(r *request) error {
	if s.unusable != nil {
		return s.unusable
	}
	err := s.router.Prepare(&r.Request)
	r.keys.slot = r.Slot
	return err
}

// chooseCounter sets the key of the fence counter for the next send of r.
func (s *Store) chooseCounter(r *request) { r.counter = r.keys.counter(s.counterPerSlot.Load()) }

// isBatchable reports whether h is stored as a plain string, so that it can share commands.
func (s *Store) isBatchable(h driver.Hold) bool {
	return h.Kind == driver.Exclusive && h.Join == "" && s.scripts == nativeScripts
}
