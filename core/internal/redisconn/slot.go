package redisconn

import (
	"strconv"
	"strings"
	"sync"
)

const slotCount = 16384

// Slot is the Cluster slot of a key, as the server will see that key.
type Slot struct {
	number     int
	hookPrefix string // what a hook of the Cluster client will put before each key
}

// SlotOf returns the slot of key, assuming that no hook changes it. [Router.Prepare] corrects that.
func SlotOf(key string) Slot { return Slot{number: slotNumber(key)} }

// slotBehind returns the slot of key for a client that puts hookPrefix before each key.
func slotBehind(hookPrefix, key string) Slot { return Slot{slotNumber(hookPrefix + key), hookPrefix} }

// Contains reports whether key is in the slot.
func (s Slot) Contains(key string) bool { return slotNumber(s.hookPrefix+key) == s.number }

// Tag returns four letters and digits that, in braces, put a key into the slot.
func (s Slot) Tag() string { return slotTag(s.number) }

// hashTag returns the part of name that determines its slot: the text between the first "{" and
// the next "}", or the whole name if that text is missing or empty.
//
// Source: https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#hash-tags
func hashTag(name string) string {
	if open := strings.IndexByte(name, '{'); open >= 0 {
		if length := strings.IndexByte(name[open+1:], '}'); length > 0 {
			return name[open+1 : open+1+length]
		}
	}
	return name
}

func slotNumber(name string) int { return int(crc16(hashTag(name))) % slotCount }

// slotTag returns four letters and digits that hash to slot.
func slotTag(slot int) string { return slotTags()[4*slot:][:4] }

// slotTags returns the tags of all slots, concatenated. Each is the first base-36 number of four
// digits that hashes to its slot.
var slotTags = sync.OnceValue(func() string {
	const base = 36
	tags := make([]byte, 4*slotCount)

	// Counting from 10000 and dropping the 1 pads the numbers with zeros.
	for n, missing := int64(base*base*base*base), slotCount; missing > 0; n++ {
		text := strconv.FormatInt(n, base)[1:]
		if tag := tags[4*slotNumber(text):]; tag[0] == 0 {
			copy(tag, text)
			missing--
		}
	}
	return string(tags)
})

// crc16 computes CRC-16/XMODEM, the hash function of Redis Cluster. It divides by
// x^16 + x^12 + x^5 + 1 one byte at a time, without a table.
func crc16(s string) (crc uint16) {
	for i := range len(s) {
		b := crc>>8 ^ uint16(s[i])
		b ^= b >> 4
		crc = crc<<8 ^ b<<12 ^ b<<5 ^ b
	}
	return crc
}
