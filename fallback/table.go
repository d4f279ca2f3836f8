package fallback

import (
	"container/list"
	"iter"
	"maps"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// holdTable indexes the tracked holds by key and by owner. It keeps counts of their states, so
// that no call has to look at the other holders of its key.
type holdTable struct {
	byKey   map[string]*keyHolds // by prefixed key
	byOwner map[holdID]*hold
	live    int // holds that have not ended
	peak    int // the largest size of byOwner since it was allocated
	memory  memoryAccount
}

type holdID struct{ key, owner string }

// keyHolds is the holds of one key. It is never empty.
type keyHolds struct {
	name      string
	holds     list.List // of *hold; those that joined an exported hold come first
	unsynced  int       // holds that the remote backend may not know everything about
	occupying int       // holds that are live or completed, and so have a copy in the local backend
}

func newHoldTable() holdTable {
	return holdTable{byKey: map[string]*keyHolds{}, byOwner: map[holdID]*hold{}}
}

// find returns the record of h, or nil.
func (t *holdTable) find(h driver.Hold) *hold { return t.byOwner[holdID{h.Key.String(), h.Owner}] }

// track returns the record of h, which it creates if needed, and assigns it to n.
func (t *holdTable) track(n *node, h driver.Hold) *hold {
	name := h.Key.String()
	if own := t.byOwner[holdID{name, h.Owner}]; own != nil {
		own.node = n
		return own
	}

	key := t.byKey[name]
	if key == nil {
		key = &keyHolds{name: name}
		t.byKey[name] = key
	}

	own := &hold{Hold: h, node: n, expires: time.Now().Add(h.TTL), siblings: key}
	if h.Join != "" {
		own.element = key.holds.PushFront(own)
	} else {
		own.element = key.holds.PushBack(own)
	}
	t.byOwner[holdID{key.name, h.Owner}] = own
	t.peak = max(t.peak, len(t.byOwner))
	t.count(own, 1)
	return own
}

// update changes the fields of a tracked hold on which the counts depend.
func (t *holdTable) update(own *hold, state syncState, after driver.After) {
	t.count(own, -1)
	own.state, own.after = state, after
	t.count(own, 1)

	if !own.isCompleted() {
		t.memory.refund(own)
	}
}

func (t *holdTable) setState(own *hold, state syncState) { t.update(own, state, own.after) }

func (t *holdTable) count(own *hold, delta int) {
	if !own.hasEnded() {
		t.live += delta
	}
	if !own.isSynced() {
		own.siblings.unsynced += delta
	}
	if own.isCompleted() || !own.hasEnded() {
		own.siblings.occupying += delta
	}
}

// remove stops tracking own. It does nothing if own was removed before.
func (t *holdTable) remove(own *hold) {
	if own.element == nil {
		return
	}
	if own.expiry != nil {
		own.expiry.Stop()
		own.after.Result = nil // the runtime keeps a stopped timer, and so own, for some time
	}

	key := own.siblings
	t.count(own, -1)
	t.memory.refund(own)
	key.holds.Remove(own.element)
	own.element = nil
	delete(t.byOwner, holdID{key.name, own.Owner})
	if key.holds.Len() == 0 {
		delete(t.byKey, key.name)
	}
	t.shrink()
}

// shrink reallocates the maps when they have become mostly empty, because Go maps keep their size.
// The removals since the peak pay for the copy.
func (t *holdTable) shrink() {
	const minPeak = 256
	if t.peak < minPeak || len(t.byOwner) > t.peak/4 {
		return
	}
	t.byKey, t.byOwner = maps.Collect(maps.All(t.byKey)), maps.Collect(maps.All(t.byOwner))
	t.peak = len(t.byOwner)
}

// of returns the holds of a prefixed key.
func (t *holdTable) of(key string) iter.Seq[*hold] {
	return func(yield func(*hold) bool) {
		holds := t.byKey[key]
		if holds == nil {
			return
		}
		for e := holds.holds.Front(); e != nil && yield(e.Value.(*hold)); e = e.Next() {
		}
	}
}

// keysWithLocksFirst returns all prefixed keys. Those that have only completions come last.
func (t *holdTable) keysWithLocksFirst() []string {
	var locked, completed []string
	for key := range t.byKey {
		if t.hasOnlyCompletions(key) {
			completed = append(completed, key)
		} else {
			locked = append(locked, key)
		}
	}
	return append(locked, completed...)
}

func (t *holdTable) hasOnlyCompletions(key string) bool {
	for own := range t.of(key) {
		if !own.isCompleted() {
			return false
		}
	}
	return true
}

// hasUnsynced reports whether the remote backend may not know everything about key's holds.
func (t *holdTable) hasUnsynced(key driver.Key) bool {
	holds := t.byKey[key.String()]
	return holds != nil && holds.unsynced > 0
}

// isOccupied reports whether key has a live or completed hold.
func (t *holdTable) isOccupied(key driver.Key) bool {
	holds := t.byKey[key.String()]
	return holds != nil && holds.occupying > 0
}

// participant returns a live owner that is part of the exported hold that h joins, or "" if there
// is none.
func (t *holdTable) participant(h driver.Hold) string {
	if own := t.byOwner[holdID{h.Key.String(), h.Join}]; own != nil && !own.hasEnded() {
		return h.Join
	}

	for own := range t.of(h.Key.String()) {
		if own.Join == "" && h.Kind != driver.Exclusive {
			break // no joined holds follow, and a reader fits beside other readers without joining them
		}
		if !own.hasEnded() && (own.Join == h.Join || own.isInChainOf(h)) {
			return own.Owner
		}
	}
	return ""
}
