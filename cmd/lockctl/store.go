package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// store is a Redis client and an engine that is used only to inspect and release locks.
type store struct {
	address string
	prefix  string
	rdb     redis.UniversalClient
	engine  *core.Locks
}

// open connects to the server at address, or to its whole Cluster if it is part of one.
func open(ctx context.Context, address, prefix string) (*store, error) {
	options := &redis.Options{Addr: address}
	if strings.ContainsAny(address, "/@") {
		var err error
		if options, err = redis.ParseURL(address); err != nil {
			return nil, errors.New("-redis: not a valid Redis URL") // The parser's error may contain the password.
		}
	}
	options.DialTimeout, options.DialerRetries = 5*time.Second, 1 // The default is five attempts.
	client := redis.NewClient(options)
	s := &store{address: options.Addr, prefix: prefix, rdb: client}
	if err := client.Ping(ctx).Err(); err != nil {
		client.Close()
		if errors.Is(err, io.EOF) && options.TLSConfig == nil {
			err = fmt.Errorf("%w: if the server requires TLS, pass -redis rediss://%s", err, options.Addr)
		}
		return nil, fmt.Errorf("cannot connect to Redis at %s: %w", options.Addr, err)
	}
	if info, err := client.Info(ctx, "server").Result(); err == nil && strings.Contains(info, "_mode:sentinel") {
		client.Close()
		return nil, fmt.Errorf("%s is a Sentinel; find the master with redis-cli SENTINEL get-master-addr-by-name NAME", options.Addr)
	}
	if info, err := client.Info(ctx, "cluster").Result(); err == nil && strings.Contains(info, "cluster_enabled:1") {
		client.Close()
		s.rdb = redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{options.Addr},
			Username: options.Username, Password: options.Password, TLSConfig: options.TLSConfig})
	}
	var err error
	if s.engine, err = core.New(core.Redis(s.rdb), core.WithPrefix(prefix)); err != nil {
		s.rdb.Close()
		return nil, err
	}
	return s, nil
}

func (s *store) close() {
	_ = s.engine.Close(context.Background()) // It holds no leases.
	s.rdb.Close()
}

// inspectConcurrency is how many keys are inspected at the same time.
const inspectConcurrency = 16

// locks returns the locks whose key begins with pattern, sorted by key, and skips other data. After an
// error it still returns those that it found.
func (s *store) locks(ctx context.Context, pattern string) ([]core.Info, error) {
	names, failure := s.scanAll(ctx, escapeGlob(s.prefix+pattern)+"*")
	if failure != nil {
		failure = fmt.Errorf("scan keys: %w", failure)
	}
	var mu sync.Mutex
	var all []core.Info
	var wg sync.WaitGroup
	pending := make(chan string)
	for range inspectConcurrency {
		wg.Go(func() {
			for name := range pending {
				info, err := s.engine.Inspect(ctx, strings.TrimPrefix(name, s.prefix))
				mu.Lock()
				switch {
				case errors.Is(err, core.ErrConflict): // The key is not a lock.
				case err != nil:
					failure = err
				case (info.Held || info.Completed) && !info.Foreign:
					all = append(all, info)
				}
				mu.Unlock()
			}
		})
	}
	for _, name := range names {
		if !strings.Contains(name, driver.ReservedPrefix) && name != s.prefix {
			pending <- name
		}
	}
	close(pending)
	wg.Wait()
	slices.SortFunc(all, func(a, b core.Info) int { return strings.Compare(a.Key, b.Key) })
	return all, failure
}

// scanAll returns the sorted Redis keys that match a glob pattern, on all masters.
func (s *store) scanAll(ctx context.Context, pattern string) ([]string, error) {
	if cluster, ok := s.rdb.(*redis.ClusterClient); ok {
		var mu sync.Mutex
		var all []string
		err := cluster.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
			names, err := s.scan(ctx, node, pattern)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, names...)
			return err
		})
		return unique(all), err
	}
	names, err := s.scan(ctx, s.rdb, pattern)
	return unique(names), err
}

func (s *store) scan(ctx context.Context, node redis.Cmdable, pattern string) (names []string, err error) {
	for cursor := uint64(0); ; {
		var page []string
		if page, cursor, err = node.Scan(ctx, cursor, pattern, 500).Result(); err != nil {
			return names, err
		}
		names = append(names, page...)
		if cursor == 0 {
			return names, nil
		}
	}
}

// unique sorts names and removes the duplicates that SCAN may return.
func unique(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// escapeGlob makes MATCH take text literally.
func escapeGlob(text string) string { return globs.Replace(text) }

var globs = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`, `^`, `\^`)
