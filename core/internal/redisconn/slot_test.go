package redisconn

import "testing"

// The expected slots are those of CLUSTER KEYSLOT.
func TestSlots(t *testing.T) {
	for name, want := range map[string]int{"": 0, "123456789": 12739, "foo": 12182, "{foo}bar": 12182, "{}foo": 9500,
		"foo{}{bar}": 8363, "foo{{bar}}zap": 4015, "foo{bar}{zap}": 5061} {
		if got := slotNumber(name); got != want {
			t.Errorf("slot of %q is %d, want %d", name, got, want)
		}
	}
	for slot := range slotCount {
		if tag := slotTag(slot); slotNumber("x{"+tag+"}y") != slot {
			t.Fatalf("tag %q of slot %d lies in %d", tag, slot, slotNumber(tag))
		}
	}
}
