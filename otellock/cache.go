package otellock

import (
	"maps"
	"sync"
	"sync/atomic"
)

// A cache is a copy-on-write map with a size limit. It is read for every lock and written a few
// times in the life of a process, so a read takes no mutex and does not allocate.
type cache[K comparable, V any] struct {
	limit int
	mu    sync.Mutex
	m     atomic.Pointer[map[K]V]
}

func (c *cache[K, V]) get(key K) (V, bool) {
	if m := c.m.Load(); m != nil {
		v, ok := (*m)[key]
		return v, ok
	}
	var zero V
	return zero, false
}

// load returns the value of key, and calls build if there is none. If the cache is full, it returns
// the built value without storing it, and ok is false.
func (c *cache[K, V]) load(key K, build func() V) (value V, ok bool) {
	if v, ok := c.get(key); ok {
		return v, true
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if v, ok := c.get(key); ok {
		return v, true
	}
	if c.len() >= c.limit {
		return build(), false
	}

	next := make(map[K]V, c.len()+1)
	if m := c.m.Load(); m != nil {
		maps.Copy(next, *m)
	}
	next[key] = build()
	c.m.Store(&next)
	return next[key], true
}

func (c *cache[K, V]) len() int {
	if m := c.m.Load(); m != nil {
		return len(*m)
	}
	return 0
}

// all calls f for each entry of a snapshot.
func (c *cache[K, V]) all(f func(K, V)) {
	if m := c.m.Load(); m != nil {
		for k, v := range *m {
			f(k, v)
		}
	}
}
