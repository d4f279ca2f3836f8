package redisstore

import (
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core/driver"
)

// The expected slots are those of CLUSTER KEYSLOT.
func TestSlots(t *testing.T) {
	for name, want := range map[string]int{"": 0, "123456789": 12739, "foo": 12182, "{foo}bar": 12182, "{}foo": 9500,
		"foo{}{bar}": 8363, "foo{{bar}}zap": 4015, "foo{bar}{zap}": 5061} {
		if got := slotOf(name); got != want {
			t.Errorf("slot of %q is %d, want %d", name, got, want)
		}
	}
	for slot := range slotCount {
		if tag := slotTag(slot); slotOf("x{"+tag+"}y") != slot {
			t.Fatalf("tag %q of slot %d lies in %d", tag, slot, slotOf(tag))
		}
	}
}

func FuzzKeys(f *testing.F) {
	for _, key := range []string{"k", "}x", "{}", "{a}", "{}x}", "latchkit~line:{06ab}k", "\x00\r\n\xff", "a}{b}", "{{a}}", "~line:{k}"} {
		f.Add("", key, "other")
		f.Add("shop:", key, "shop:k")
		f.Add("{shop}", key, "latchkit~fence:{06ab}")
	}
	f.Fuzz(func(t *testing.T, prefix, a, b string) {
		if a == "" || b == "" || strings.Contains(prefix, "{") && hashTag(prefix) == prefix {
			return // the engine rejects these
		}
		names := keysOf(driver.Key{Prefix: prefix, Name: a})
		other := keysOf(driver.Key{Prefix: prefix, Name: b})
		unprefixed := keysOf(driver.Key{Name: b})
		for _, companion := range []string{names.companion(waitQueue), names.counter(true)} {
			switch {
			case !strings.HasPrefix(companion, prefix) || !strings.HasPrefix(names.lock, prefix):
				t.Errorf("%q, %q: %q does not begin with the prefix", prefix, a, companion)
			case slotOf(companion) != slotOf(names.lock):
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
