package fallback

import (
	"container/list"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// completionOverhead is the memory of a completion besides its result and its key: its records in
// the engine, the hold table and the local backend. Each of those has a copy of the key.
const completionOverhead = 2300

// memoryAccount adds up the memory of the completions of locally granted leases. Completions of
// the remote backend's leases are few, and their callers were promised a single run, so they are
// neither counted nor forgotten. The zero value is empty.
type memoryAccount struct {
	charges list.List // of charge, oldest first
	bytes   int       // the sum of the charges
}

// charge is the entry of one completion in a memoryAccount.
type charge struct {
	hold        *hold
	bytes       int
	completedAt time.Time
}

func (a *memoryAccount) charge(own *hold) {
	bytes := cap(own.after.Result) + 3*len(own.siblings.name) + completionOverhead
	own.charge = a.charges.PushBack(charge{hold: own, bytes: bytes, completedAt: time.Now()})
	a.bytes += bytes
}

// refund removes the charge of own, if it has one.
func (a *memoryAccount) refund(own *hold) {
	if own.charge != nil {
		a.bytes -= a.charges.Remove(own.charge).(charge).bytes
		own.charge = nil
	}
}

// keepLocked charges for the new completion of own, and forgets older ones that exceed the limit.
func (b *Backend) keepLocked(own *hold) {
	account, limit := &b.holds.memory, b.settings.maxMemory
	account.charge(own)

	for limit > 0 && account.bytes > limit && account.charges.Len() > 1 {
		b.forgetLocked(account.charges.Front().Value.(charge))
	}
}

// forgetLocked drops a completion. Its record goes only once the engine has been notified, because
// a repeat by the engine would otherwise bring it back as a new one.
func (b *Backend) forgetLocked(oldest charge) {
	own := oldest.hold
	b.holds.memory.refund(own)
	b.logForgottenLocked(time.Since(oldest.completedAt))

	b.notifyLocked(driver.Forgotten{Key: own.Key, Owner: own.Owner})
	b.engineEvents.add(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.removeLocked(own)
	})
}
