package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/plain"
)

// store is a Redis client and an engine that is used only to inspect and release locks.
type store struct {
	address string
	prefix  string
	rdb     redis.UniversalClient
	engine  *core.Locks
}

func open(ctx context.Context, conn connection, prefix string) (*store, error) {
	options, err := conn.options()
	if err != nil {
		return nil, err
	}
	rdb, err := connect(ctx, options)
	if err != nil {
		return nil, err
	}

	engine, err := core.New(core.Redis(rdb), core.WithPrefix(prefix))
	if err != nil {
		rdb.Close()
		return nil, err
	}
	return &store{address: options.Addr, prefix: prefix, rdb: rdb, engine: engine}, nil
}

func (s *store) close() {
	_ = s.engine.Close(context.Background()) // It holds no leases.
	s.rdb.Close()
}

// inspect is Inspect with one retry. Inspect allows 2 s, which a distant server can use up while
// the connection is being set up.
func (s *store) inspect(ctx context.Context, key string) (core.Info, error) {
	info, err := s.engine.Inspect(ctx, key)
	if errors.Is(err, core.ErrUnavailable) {
		return s.engine.Inspect(ctx, key)
	}
	return info, err
}

// locks returns the locks that match pasted text, sorted by key. After an error it still returns
// those that it found.
func (s *store) locks(ctx context.Context, text string) ([]core.Info, error) {
	starts := plain.ParseKey(text)
	stripped := s.withoutPrefix(starts)
	names, scanErr := s.scanAll(ctx, escapeGlob(s.prefix)+"*"+commonWord(slices.Concat(starts, stripped))+"*")
	if scanErr != nil {
		scanErr = fmt.Errorf("scan keys: %w", scanErr)
	}

	keys := s.matchingKeys(names, starts)
	if len(keys) == 0 {
		keys = s.matchingKeys(names, stripped)
	}
	all, err := s.inspectAll(ctx, keys)
	return all, cmp.Or(err, scanErr)
}

// commonWord returns a long run of letters and digits that all texts contain, so that Redis can
// filter the keys without knowing how they are escaped.
func commonWord(texts []string) (longest string) {
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	for word := range strings.FieldsFuncSeq(texts[0], isSeparator) {
		isInAll := !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(text, word) })
		if isInAll && len(word) > len(longest) {
			longest = word
		}
	}
	return longest
}

// matchingKeys returns the lock keys among Redis keys that begin with one of starts or have it as a
// part.
func (s *store) matchingKeys(names, starts []string) (keys []string) {
	for _, name := range names {
		key := strings.TrimPrefix(name, s.prefix)
		matches := func(start string) bool { return strings.HasPrefix(key, start) || plain.HasPart(key, start) }
		if key != "" && !strings.Contains(key, driver.ReservedPrefix) && slices.ContainsFunc(starts, matches) {
			keys = append(keys, key)
		}
	}
	return keys
}

// inspectConcurrency is how many keys are inspected at the same time.
const inspectConcurrency = 64

// inspectAll returns those of keys that are latchkit's locks, sorted by key, and the last error.
func (s *store) inspectAll(ctx context.Context, keys []string) (locks []core.Info, failure error) {
	var mu sync.Mutex // guards locks and failure
	var wg sync.WaitGroup
	pending := make(chan string)
	for range min(len(keys), inspectConcurrency) {
		wg.Go(func() {
			for key := range pending {
				info, err := s.inspect(ctx, key)

				mu.Lock()
				switch {
				case errors.Is(err, core.ErrConflict): // The key is not a lock.
				case err != nil:
					failure = err
				case !isFree(info) && !info.Foreign:
					locks = append(locks, info)
				}
				mu.Unlock()
			}
		})
	}

	for _, key := range keys {
		pending <- key
	}
	close(pending)
	wg.Wait()

	slices.SortFunc(locks, func(a, b core.Info) int { return strings.Compare(a.Key, b.Key) })
	return locks, failure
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

// scanCount keeps each SCAN at about a millisecond of server time, and the round trips few.
const scanCount = 2000

func (s *store) scan(ctx context.Context, node redis.Cmdable, pattern string) (names []string, err error) {
	for cursor := uint64(0); ; {
		var page []string
		if page, cursor, err = node.Scan(ctx, cursor, pattern, scanCount).Result(); err != nil {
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
