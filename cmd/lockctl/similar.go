package main

import (
	"context"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// hint is a held or completed key that the user may have meant.
type hint struct {
	Prefix string `json:"prefix"`
	jsonKey
	Label     string `json:"label"`
	Completed bool   `json:"completed"`

	key string // the raw key
}

const (
	maxHints    = 10
	hintTimeout = 5 * time.Second // Hints are not worth a longer search.
)

// findSimilar returns held or completed keys that resemble a free key: the same key under another
// prefix, one with a similar name (orderID:42 for order:42), or the key of an operation
// ("POST /orders/:order/pay order:42"). Errors only make the result shorter.
func (s *store) findSimilar(ctx context.Context, key string) (found []hint) {
	ctx, cancel := context.WithTimeout(ctx, hintTimeout)
	defer cancel()

	_, value := lastWords(key)
	names, _ := s.scanAll(ctx, "*"+escapeGlob(value))
	if len(names) == 0 {
		return nil
	}

	// Auxiliary keys reveal the prefixes in use. A prefix has one while there are waiters, and for a
	// week after a release.
	auxiliaryKeys, _ := s.scanAll(ctx, "*"+driver.ReservedPrefix+"*")
	engine, err := core.New(core.Redis(s.rdb))
	if err != nil {
		return nil
	}
	defer engine.Close(context.Background())

	for _, name := range names {
		if len(found) == maxHints {
			break
		}
		if name == s.prefix+key || strings.Contains(name, driver.ReservedPrefix) || !isSimilar(name, key) {
			continue
		}
		if info, err := engine.Inspect(ctx, name); err == nil && !isFree(info) && !info.Foreign {
			prefix := s.prefixOf(name, auxiliaryKeys)
			key := strings.TrimPrefix(name, prefix)
			found = append(found, hint{Prefix: prefix, jsonKey: newJSONKey(key), key: key, Label: info.Holders[0].Label, Completed: info.Completed})
		}
	}
	return found
}

// prefixOf returns the longest prefix of name that an auxiliary key shows to be in use.
func (s *store) prefixOf(name string, auxiliaryKeys []string) (prefix string) {
	for _, auxiliary := range append(auxiliaryKeys, s.prefix+driver.ReservedPrefix) {
		used, _, _ := strings.Cut(auxiliary, driver.ReservedPrefix)
		if strings.HasPrefix(name, used) && len(used) > len(prefix) {
			prefix = used
		}
	}
	return prefix
}

// isSimilar reports whether both end in the same value, and the word before it in one contains the
// other's.
func isSimilar(name, key string) bool {
	word, value := lastWords(name)
	wanted, wantedValue := lastWords(key)
	wordsOverlap := strings.Contains(word, wanted) || word != "" && strings.Contains(wanted, word)
	return value == wantedValue && wordsOverlap
}

// lastWords splits "shop:Order:42" into "order" and "42".
func lastWords(name string) (word, value string) {
	colon := strings.LastIndexByte(name, ':')
	if colon < 0 {
		return "", name
	}
	word = name[:colon]
	return strings.ToLower(word[strings.LastIndexByte(word, ':')+1:]), name[colon+1:]
}
