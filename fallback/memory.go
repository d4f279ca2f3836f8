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

// enforceMaxMemory forgets the oldest completions that exceed the limit, but never the newest.
//
// Only the first Release of a completion calls it. A repeat must not push others out, because it may
// have been in flight when its own completion was forgotten. The engine then rolls it back next.
func (b *Backend) enforceMaxMemory() {
	account, limit := &b.holds.memory, b.settings.maxMemory
	if limit == 0 {
		return
	}

	b.mu.Lock()
	hasForgotten := false
	for account.bytes > limit && account.charges.Len() > 1 {
		oldest := account.charges.Front().Value.(charge)
		b.logForgottenLocked(time.Since(oldest.completedAt))
		b.forgetLocked(oldest.hold)
		hasForgotten = true
	}
	b.mu.Unlock()

	// One goroutine frees the memory. Without this wait, many requests on a busy CPU would outrun it.
	if hasForgotten {
		b.engineEvents.flush()
	}
}

// forgetStoredLocked forgets the completions that a resync has stored on n. Their next repeat would
// do that too, but after a long outage it is minutes away, and Close would count them as lost.
func (b *Backend) forgetStoredLocked(n *node) {
	for _, own := range b.holds.byOwner {
		if own.node == n && own.completionStored {
			b.forgetLocked(own)
		}
	}
}

// forgetLocked drops a completion from this process. Its record goes only once the engine has been
// notified, because the engine's next repeat would otherwise bring it back.
func (b *Backend) forgetLocked(own *hold) {
	b.holds.memory.refund(own)

	b.notifyLocked(driver.Forgotten{Key: own.Key, Owner: own.Owner})
	b.engineEvents.add(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.removeLocked(own)
	})
}
