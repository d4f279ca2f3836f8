package redisstore

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
	"sync"

	"github.com/latchkit/latchkit/core/driver"
)

// The names of keys in Redis. A lock is named prefix+name, as a person types it in redis-cli. All else begins with the same prefix,
// so that one ACL rule such as "~shop:* &shop:*" grants a service its own locks and no others, and stands in the lock's Cluster slot:
//
//	order:42                           the lock
//	latchkit~line:{06ab}order:42       who waits for it; also the channel on which its release is told
//	latchkit~stamp:{06ab}order:42      whose it is, in the older protocol of Timestamp
//	latchkit~fence                     the fence counter of all locks with that prefix
//	latchkit~fence:{06ab}              on a Cluster: of those in that slot
//	latchkit~key:<sha-256>             a lock whose own name is too long, or could be one of these
//
// The tag in braces is a short text of the slot, the same whether the server is one of a Cluster or not.
const (
	reserved    = "latchkit~"
	longestName = 512
	slots       = 16384
)

// names are those of one lock and what stands beside it.
type names struct {
	prefix, lock string
	slot         int
}

func namesOf(key driver.Key) names {
	lock := key.String()
	if len(lock) > longestName || strings.Contains(lock, reserved) {
		sum := sha256.Sum256([]byte(lock))
		lock = key.Prefix + reserved + "key:" + hex.EncodeToString(sum[:])
	}
	return names{key.Prefix, lock, slotOf(lock)}
}

// companion names the lock's "line", or its "stamp".
func (n names) companion(word string) string {
	return n.prefix + reserved + word + ":{" + slotTag(n.slot) + "}" + n.lock[len(n.prefix):]
}

// counter names the lock's fence counter. One that lies in the lock's slot anyway has no tag, for a client that does not know of the
// Cluster would never learn to use it.
func (n names) counter(bySlot bool) string {
	name := n.prefix + (reserved + "fence")
	if bySlot && slotOf(name) != n.slot {
		return name + ":{" + slotTag(n.slot) + "}"
	}
	return name
}

// hashTag returns the part of name that decides its slot: what stands between the first "{" and the first "}" behind it, or all of
// it when that is empty.
// Source: https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#hash-tags
func hashTag(name string) string {
	if open := strings.IndexByte(name, '{'); open >= 0 {
		if length := strings.IndexByte(name[open+1:], '}'); length > 0 {
			return name[open+1 : open+1+length]
		}
	}
	return name
}

func slotOf(name string) int { return int(crc16(hashTag(name))) % slots }

// slotTag returns a text of four letters and digits that lies in slot.
func slotTag(slot int) string {
	tag := slotTags()[slot]
	return string(tag[:])
}

var slotTags = sync.OnceValue(func() *[slots][4]byte {
	const base = 36 // all digits and small letters
	tags := new([slots][4]byte)
	for n, left := int64(base*base*base*base), slots; left > 0; n++ { // from 10000 on, without the 1
		text := strconv.FormatInt(n, base)[1:]
		if tag := &tags[slotOf(text)]; tag[0] == 0 {
			copy(tag[:], text)
			left--
		}
	}
	return tags
})

// crc16 is CRC-16/XMODEM, by which a Cluster finds slots. Each byte is divided by x^16 + x^12 + x^5 + 1 at once, without a table.
func crc16(s string) (crc uint16) {
	for i := range len(s) {
		b := crc>>8 ^ uint16(s[i])
		b ^= b >> 4
		crc = crc<<8 ^ b<<12 ^ b<<5 ^ b
	}
	return crc
}
