package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/plain"
)

func (c *command) show(ctx context.Context, text string) error {
	info, err := c.find(ctx, text)
	if err != nil {
		return err
	}

	var similar []hint
	if isFree(info) {
		similar = c.findSimilar(ctx, info.Key)
	}
	if c.json {
		err = c.encode(describe(info, similar))
	} else {
		err = errors.Join(printLock(c.out, info), c.printHints(similar))
	}

	if err == nil && isFree(info) {
		return notHeld(info.Key)
	}
	return err
}

func isFree(info core.Info) bool { return !info.Held && !info.Completed }

func notHeld(key string) error { return fmt.Errorf("%s: %w", plain.Key(key), errNotHeld) }

// find inspects the key that pasted text stands for. The text may begin with the prefix, as in
// redis-cli, but a key that matches the whole text comes first.
func (s *store) find(ctx context.Context, text string) (core.Info, error) {
	keys := plain.ParseKey(text)
	isQuoted := strings.HasPrefix(text, `"`)

	// If none of the keys is in use, report on the first.
	first, firstErr := s.inspect(ctx, keys[0])
	if firstErr != nil && !errors.Is(firstErr, core.ErrConflict) {
		return first, firstErr
	}

	for _, candidates := range [][]string{keys, s.withoutPrefix(keys)} {
		var found []core.Info
		for _, key := range candidates {
			info, err := first, firstErr
			if key != keys[0] {
				info, err = s.inspect(ctx, key)
			}
			switch {
			case errors.Is(err, core.ErrConflict): // Other data, so not the key that was meant.
			case err != nil:
				return info, err
			case !isFree(info):
				found = append(found, info)
			}
		}

		switch {
		case len(found) > 1 && !isQuoted:
			return core.Info{}, fmt.Errorf("the key is ambiguous; write %s or %s",
				shellQuote(plain.Quote(found[0].Key)), shellQuote(plain.Quote(found[1].Key)))
		case len(found) > 0:
			return found[0], nil
		}
	}
	return first, firstErr
}

// withoutPrefix returns those of keys that begin with the prefix, without it.
func (s *store) withoutPrefix(keys []string) (stripped []string) {
	for _, key := range keys {
		if rest, ok := strings.CutPrefix(key, s.prefix); ok && s.prefix != "" && rest != "" {
			stripped = append(stripped, rest)
		}
	}
	return stripped
}
