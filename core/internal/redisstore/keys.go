package redisstore

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
	"sync"

	"github.com/latchkit/latchkit/core/driver"
)

// A lock is stored at prefix+name, as a person would type it in redis-cli. Every other key is in
// the lock's Cluster slot and has the same prefix, so that one ACL rule such as "~shop:* &shop:*"
// grants a service its own locks and no others:
//
//	order:42                        the lock
//	latchkit~line:{06ab}order:42    its wait queue, and the channel that announces a release
//	latchkit~stamp:{06ab}order:42   its owner, in the protocol of Timestamp
//	latchkit~fence                  the fence counter of all locks with that prefix
//	latchkit~fence:{06ab}           on a Cluster, the counter of the locks in that slot
//	latchkit~key:<sha-256>          a lock whose name is too long or could collide with these
//
// The hash tag selects the slot. It is the same whether or not the server is part of a Cluster.
const (
	reservedMarker = driver.ReservedPrefix
	maxKeyLength   = 512
	slotCount      = 16384
)

// companion is a kind of key that is stored next to each lock.
type companion string

const (
	waitQueue   companion = "line"
	ownerRecord companion = "stamp"
	neverStored companion = "none" // for commands that must have no effect
)

// lockKeys derives the Redis keys that belong to one lock.
type lockKeys struct {
	prefix, lock string
	slot         int
	hookPrefix   string // what a hook of the Cluster client will put before each key
}

func keysOf(key driver.Key) lockKeys {
	lock := key.String()
	if len(lock) > maxKeyLength || strings.Contains(lock, reservedMarker) {
		sum := sha256.Sum256([]byte(lock))
		lock = key.Prefix + reservedMarker + "key:" + hex.EncodeToString(sum[:])
	}
	return lockKeys{prefix: key.Prefix, lock: lock, slot: slotOf(lock)}
}

// behind returns the keys for a Cluster client that puts hookPrefix before each of them, which
// changes the lock's slot.
func (k lockKeys) behind(hookPrefix string) lockKeys {
	k.hookPrefix, k.slot = hookPrefix, slotOf(hookPrefix+k.lock)
	return k
}

// companion returns the key of the given kind.
func (k lockKeys) companion(kind companion) string {
	return k.prefix + reservedMarker + string(kind) + ":{" + slotTag(k.slot) + "}" + k.lock[len(k.prefix):]
}

// counter returns the key of the lock's fence counter.
func (k lockKeys) counter(perSlot bool) string {
	name := k.prefix + (reservedMarker + "fence")

	// A counter that is already in the lock's slot gets no tag. A client that is unaware of the
	// Cluster would never see CROSSSLOT for it, and so would never switch to the tagged one.
	if perSlot && slotOf(k.hookPrefix+name) != k.slot {
		return name + ":{" + slotTag(k.slot) + "}"
	}
	return name
}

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

func slotOf(name string) int { return int(crc16(hashTag(name))) % slotCount }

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
		if tag := tags[4*slotOf(text):]; tag[0] == 0 {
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
