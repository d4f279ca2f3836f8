package fallback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// hold is what is known here of one owner's hold. Those of this process stand in the Local too.
type hold struct {
	driver.Hold
	state    state
	node     *node
	until    time.Time    // when nothing of it is left
	alone    time.Time    // since when it has lived without the store; zero: it does not
	degraded bool         // others may have held the key beside it
	after    driver.After // when the work is completed and the store does not know it yet: what keeps others out
	told     bool         // the store was, on its way back, and the engine does not know that yet
}

// state says what the store knows of a hold.
//
//	granted here ──▶ here ──────────┐
//	                                ├─ written there ──▶ stored ◀── granted there
//	away, and maybe ──▶ unsure ◀────┼──────────────────────┘
//	forgotten             └─────────┴─ released ──▶ owed ── told, or too old to matter ──▶ nothing is known
type state uint8

const (
	here   state = iota // nothing: this process has granted it
	stored              // it has granted it, or time for it, and was not away since
	unsure              // perhaps nothing: it was away since, or an answer was lost
	owed                // more than it should: the hold is over, and the store is to be told
)

func (own *hold) over() bool { return own.done() || own.state == owed }

func (own *hold) done() bool { return own.after.Keep > 0 }

// known tells whether the store knows all about the hold.
func (own *hold) known() bool { return own.state == stored && !own.done() }

// find returns what is known of h, or nil. b.mu is locked, as in all that follows.
func (b *backend) find(h driver.Hold) *hold {
	for _, own := range b.holds[h.Key.String()] {
		if own.Owner == h.Owner {
			return own
		}
	}
	return nil
}

// note returns what is known of h, which begins here if nothing was.
func (b *backend) note(n *node, h driver.Hold) *hold {
	own := b.find(h)
	if own == nil {
		own = &hold{Hold: h, until: time.Now().Add(h.TTL)}
		b.holds[h.Key.String()] = append(b.holds[h.Key.String()], own)
	}
	own.node = n
	return own
}

// prolong never shortens, as Extend does not.
func (own *hold) prolong(until time.Time) {
	if until.After(own.until) {
		own.until = until
	}
}

// owe notes that the store does not know yet that h is over.
func (b *backend) owe(n *node, h driver.Hold, after driver.After) {
	own, now := b.note(n, h), time.Now()
	if after.Keep > 0 {
		own.after, own.until = after, now.Add(after.Keep)
	} else if !own.done() || !now.Before(own.until) { // else an older question is undone
		own.after, own.state = after, owed
		own.prolong(now.Add(h.TTL))
	}
	own.Fence, own.after.Late, own.told = h.Fence, true, false
	b.sweepLater()
}

// inUse tells whether anything is held: one engine may be closed while another goes on.
func (b *backend) inUse() bool {
	for _, holds := range b.holds {
		if slices.ContainsFunc(holds, func(own *hold) bool { return !own.over() }) {
			return true
		}
	}
	return false
}

// remove forgets a hold, and what was kept of it here in the store's stead.
func (b *backend) remove(own *hold) {
	if own == nil {
		return
	}
	left := slices.DeleteFunc(b.holds[own.Key.String()], func(o *hold) bool { return o == own })
	if b.holds[own.Key.String()] = left; len(left) == 0 {
		delete(b.holds, own.Key.String())
	}
	if !slices.ContainsFunc(left, func(o *hold) bool { return o.done() || o.state != owed }) {
		_ = b.local.(driver.Inspector).ForceRelease(context.Background(), own.Key)
	}
}

const sweepPause = 2 * time.Second

// sweep forgets what the store was owed for so long that nothing of it can be left. It comes again while anything is owed, also by a store
// that is not away: an answer may be late, or lost without opening the breaker.
func (b *backend) sweep() {
	b.mu.Lock()
	defer b.mu.Unlock()
	left, now := map[string][]*hold{}, time.Now() // a new one, for a map never shrinks
	b.sweeps = false
	for key, holds := range b.holds {
		holds = slices.DeleteFunc(holds, func(own *hold) bool { return own.over() && now.Sub(own.until) > sweepPause })
		if len(holds) > 0 {
			left[key] = holds
		}
		if slices.ContainsFunc(holds, (*hold).over) {
			b.sweepLater()
		}
	}
	b.holds = left
}

func (b *backend) sweepLater() {
	if !b.sweeps {
		b.sweeps = true
		time.AfterFunc(sweepPause, b.sweep)
	}
}

// lose ends a hold that the store does not have any more, or will not have. Its engine is told before the key is free here.
func (b *backend) lose(h driver.Hold, err error) {
	own, reason := b.find(h), "taken"
	if own == nil || own.over() {
		return
	}
	if errors.Is(err, driver.ErrGone) {
		reason = "deleted"
	}
	if !errors.Is(err, driver.ErrLost) {
		reason, err = "unavailable", fmt.Errorf("%w: the store is back, and refuses it: %w", driver.ErrLost, err)
	} else if own.state != stored {
		own.node.taken++
		b.degraded(TakenElsewhere, own.node, h.Key)
	}
	b.tell(driver.Lost{Key: h.Key, Owner: h.Owner, Reason: reason, Err: err})
	b.engines.add(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.free(own)
	})
}

// free forgets a hold, and gives others of this process the key.
func (b *backend) free(own *hold) {
	_, _ = b.local.Release(context.Background(), own.Hold, driver.After{})
	b.remove(own)
}

// asLocal returns h as the locks of this process can have it, when the store was asked for it at sent: with what is left of its
// TTL, without replicas, and taking part in a hold of this process, if there is one, instead of another's.
func (b *backend) asLocal(h driver.Hold, sent time.Time) driver.Hold {
	h.TTL = max(h.TTL-time.Since(sent), time.Millisecond)
	h.Replicas = 0
	if h.Join != "" {
		holds := b.holds[h.Key.String()]
		i := slices.IndexFunc(holds, func(o *hold) bool { return !o.over() && (o.Owner == h.Join || o.Join == h.Join) })
		if h.Join = ""; i >= 0 {
			h.Join = holds[i].Owner
		}
	}
	return h
}
