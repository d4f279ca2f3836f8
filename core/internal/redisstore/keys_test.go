package redisstore

import (
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisconn"
)

func FuzzKeys(f *testing.F) {
	for _, key := range []string{"k", "}x", "{}", "{a}", "{}x}", "latchkit~line:{06ab}k", "\x00\r\n\xff", "a}{b}", "{{a}}", "~line:{k}"} {
		f.Add("", key, "other")
		f.Add("shop:", key, "shop:k")
		f.Add("{shop}", key, "latchkit~fence:{06ab}")
	}
	f.Fuzz(func(t *testing.T, prefix, a, b string) {
		_, afterBrace, hasBrace := strings.Cut(prefix, "{")
		hasHashTag := strings.Index(afterBrace, "}") > 0
		if a == "" || b == "" || (hasBrace && !hasHashTag) {
			return // the engine rejects these
		}
		names := keysOf(driver.Key{Prefix: prefix, Name: a})
		other := keysOf(driver.Key{Prefix: prefix, Name: b})
		unprefixed := keysOf(driver.Key{Name: b})
		for _, companion := range []string{names.companion(waitQueue), names.counter(true)} {
			switch {
			case !strings.HasPrefix(companion, prefix) || !strings.HasPrefix(names.lock, prefix):
				t.Errorf("%q, %q: %q does not begin with the prefix", prefix, a, companion)
			case redisconn.SlotOf(companion) != redisconn.SlotOf(names.lock):
				t.Errorf("%q, %q: %q lies in another slot than the lock", prefix, a, companion)
			case companion == other.lock || companion == unprefixed.lock:
				t.Errorf("%q, %q: the key %q names its companion %q", prefix, a, b, companion)
			}
		}
		if a != b && (names.lock == other.lock || names.companion(waitQueue) == other.companion(waitQueue)) {
			t.Errorf("%q: %q and %q are one lock", prefix, a, b)
		}
		if full := prefix + a; len(full) <= maxKeyLength && !strings.Contains(full, reservedMarker) && names.lock != full {
			t.Errorf("%q is stored as %q, want it unchanged", full, names.lock)
		}
	})
}
