package redisstore

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisconn"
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
)

// companion is a kind of key that is stored next to each lock.
type companion string

const (
	waitQueue   companion = "line"
	ownerRecord companion = "stamp"
	neverStored companion = "none" // for commands that must have no effect
	joinGuard   companion = "join" // never stored either: see request.joins
)

// lockKeys derives the Redis keys that belong to one lock.
type lockKeys struct {
	prefix, lock string
	slot         redisconn.Slot
}

func keysOf(key driver.Key) lockKeys {
	lock := key.String()
	if len(lock) > maxKeyLength || strings.Contains(lock, reservedMarker) {
		sum := sha256.Sum256([]byte(lock))
		lock = key.Prefix + reservedMarker + "key:" + hex.EncodeToString(sum[:])
	}
	return lockKeys{prefix: key.Prefix, lock: lock, slot: redisconn.SlotOf(lock)}
}

// companion returns the key of the given kind.
func (k lockKeys) companion(kind companion) string {
	return k.prefix + reservedMarker + string(kind) + ":{" + k.slot.Tag() + "}" + k.lock[len(k.prefix):]
}

// counter returns the key of the lock's fence counter.
func (k lockKeys) counter(perSlot bool) string {
	name := k.prefix + (reservedMarker + "fence")

	// A counter that is already in the lock's slot gets no tag. A client that is unaware of the
	// Cluster would never see CROSSSLOT for it, and so would never switch to the tagged one.
	if perSlot && !k.slot.Contains(name) {
		return name + ":{" + k.slot.Tag() + "}"
	}
	return name
}
