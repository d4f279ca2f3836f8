package redlock

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/latchkit/latchkit/core/driver"
)

// signatureDigits is how many of the owner's 32 digits a signature has.
const signatureDigits = 8

// withSignature puts the first digits of h's owner before its note. Refusals do not contain the
// owner, so this is how the replies of several nodes are matched to one holder.
func withSignature(h driver.Hold) driver.Hold {
	h.Note = h.Owner[:signatureDigits] + "~" + h.Note
	return h
}

func signature(note string) string        { return note[:min(signatureDigits+1, len(note))] }
func withoutSignature(note string) string { return note[len(signature(note)):] }

// recentOwners is a fixed-size set of signatures in which new entries overwrite old ones. It is
// safe for concurrent use. It is only a hint, so a forgotten entry does no harm.
type recentOwners [1024]atomic.Uint64

var signatureSeed = maphash.MakeSeed()

func (o *recentOwners) slot(note string) (slot *atomic.Uint64, hash uint64) {
	hash = maphash.String(signatureSeed, signature(note))
	return &o[hash%uint64(len(o))], hash
}

// add records the owner that signed note.
func (o *recentOwners) add(note string) {
	slot, hash := o.slot(note)
	slot.Store(hash)
}

// contains reports whether the owner that signed note was added recently.
func (o *recentOwners) contains(note string) bool {
	slot, hash := o.slot(note)
	return slot.Load() == hash
}
