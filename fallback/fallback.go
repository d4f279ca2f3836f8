// Package fallback keeps locks going while Redis cannot serve: a breaker for each node of a core.Backend, and a core.Local behind
// it.
//
//	locks, err := core.New(fallback.Wrap(core.Redis(rdb)))
//
// # What is promised
//
// Within one process a key has one holder, whatever the breakers do, also for several engines over one Backend: all that the
// process holds stands in the Local too, whoever has granted it. Between processes nothing is promised while the store is away. A
// lease that lives without it says so: Degraded is true, and the Fence of one that was granted here is 0.
//
// When the store is back, what is held here is written there before this process asks it for anything else. Where another process
// has the key by then, the lease here is lost at once.
//
// # When it engages
//
// A call fails when the store could not serve it (core.ErrUnavailable). All failures within 100 ms are one sample; the third in a
// row opens the breaker. Until then callers go on asking, for 2 s at most. Contention, a caller who leaves, a refusal for lack of
// rights, a lock's own WithReplicas, a slot of a Cluster on its way and the quarantine of a RedLock are no failures.
package fallback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// Wrap returns b with a fallback. It contacts nothing, so it succeeds while b is down; an option out of its range, and a nil b,
// are errors of core.New.
func Wrap(b core.Backend, opts ...Option) core.Backend {
	s := defaults()
	for _, o := range opts {
		if o != nil {
			o(&s)
		}
	}
	s.require(b != nil, "Wrap", nil, "a Backend")
	f := &backend{store: b, local: core.Local(), settings: s, nodes: map[string]*node{}, holds: map[string][]*hold{},
		passed: map[string]time.Time{}}
	f.written.L = &f.mu
	if i, ok := b.(driver.Inspector); ok {
		return inspectable{f, i}
	}
	return f
}

// backend is a store with a fallback. What is asked of it is answered there, by the store, or here, by this process.
type backend struct {
	store    driver.Backend
	local    driver.Backend // has all that this process holds, and answers while the store is away
	settings settings
	engines  queue // of what engines are told
	users    queue // and of what the user's functions are

	// mu guards what follows, and all nodes and holds. The local Backend is called under it, so that both always agree.
	mu      sync.Mutex
	written sync.Cond // a node has been told what has happened here
	closed  bool      // since it was last used
	open    int       // engines that are not closed, as far as they have called Report
	nodes   map[string]*node
	holds   map[string][]*hold   // by the whole name of the key
	sweeps  bool                 // sweep will come
	passed  map[string]time.Time // with the policy Allow: the owners who hold beside all others, and since when
	tells   []func(event any)
	missed  int // Degradations that nobody was told of
}

// Acquire implements driver.Backend.
func (b *backend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	return b.ask(ctx, h, b.acquireThere, b.acquireHere)
}

// Extend implements driver.Backend.
func (b *backend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	h.Replicas = 0 // they are waited for only once
	return b.ask(ctx, h, b.extendThere, b.extendHere)
}

type answer func(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error)

const askPause = 50 * time.Millisecond // before a store that could not serve is asked again

// ask has the store answer, and while the node of the key is away this process, with mu locked. As long as the store cannot serve
// and the breaker is closed it asks again, for a second: the owner is the same, so nothing is granted twice.
func (b *backend) ask(ctx context.Context, h driver.Hold, there, here answer) (driver.Grant, error) {
	var lost error // of an earlier question that the store may have carried out, or may yet
	for began := time.Now(); ; {
		n := b.enter(h.Key)
		if _, open := b.passed[h.Owner]; open || n.away() {
			defer b.mu.Unlock()
			grant, err := here(ctx, n, h)
			grant.Repeated = lost != nil
			return grant, err
		}
		b.mu.Unlock()
		grant, err := there(ctx, n, h)
		if !errors.Is(err, driver.ErrUnavailable) {
			grant.Repeated = grant.Repeated || lost != nil
			return grant, err
		}
		if !errors.Is(err, driver.ErrUnsent) {
			lost = err
		}
		switch {
		case excused(h, err), !n.away() && time.Since(began) > driver.TripLimit/2: // another answer could take as long again
			return grant, cmp.Or(lost, err)
		case !n.away():
			time.Sleep(askPause)
		}
	}
}

func (b *backend) acquireThere(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	sent := time.Now()
	if err := b.heldAlone(ctx, h); err != nil {
		return driver.Grant{}, err
	}
	grant, err := b.store.Acquire(ctx, h)
	b.mu.Lock()
	defer b.mu.Unlock()
	n.sample(sent, h, err)
	if err == nil {
		h.Fence = grant.Fence
		if grant, err = b.granted(ctx, n, h, sent, grant, b.local.Acquire); err != nil {
			b.undo(n, h)
		}
	} // else it may be granted all the same: the engine releases it when it asks no more
	return grant, err
}

// heldAlone returns why this process refuses h, where the store may not know yet of a hold that stands here: it would grant h, which then
// stood in the way of that hold.
func (b *backend) heldAlone(ctx context.Context, h driver.Hold) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.ContainsFunc(b.holds[h.Key.String()], func(own *hold) bool { return !own.known() }) {
		return nil
	}
	h = b.asLocal(h, time.Now())
	h.Fair, h.Turn = false, ""
	_, err := b.local.Acquire(ctx, h)
	if err == nil {
		_, _ = b.local.Release(ctx, h, driver.After{})
	}
	if busy := (*driver.NotAcquiredError)(nil); errors.As(err, &busy) {
		busy.Silent = true // the store does not know who waits here, and will not tell
	}
	return err
}

// granted takes in that the store has granted h, or more time for it. The locks here have to agree. They do not when others have the key
// here, or when the hold has ended here: then the grant counts for nothing, and the store is to take it back. That is how there is never a
// second holder in this process.
func (b *backend) granted(ctx context.Context, n *node, h driver.Hold, sent time.Time, grant driver.Grant,
	agree func(context.Context, driver.Hold) (driver.Grant, error)) (driver.Grant, error) {
	if _, err := agree(ctx, b.asLocal(h, sent)); err != nil {
		return driver.Grant{}, err
	}
	own := b.note(n, h)
	own.state, own.alone, own.Fence = stored, time.Time{}, h.Fence
	own.prolong(sent.Add(h.TTL))
	if own.degraded {
		grant.Degraded = reason
	}
	return grant, nil
}

// reason is why a hold lives without its store: the breaker is open.
const reason = "open"

func (b *backend) acquireHere(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	now, open := time.Now(), b.settings.policy == Allow
	if open {
		b.passed[h.Owner] = now
	} else {
		if _, err := b.local.Acquire(ctx, b.asLocal(h, now)); err != nil {
			return driver.Grant{}, err
		}
		own := b.note(n, h)
		own.degraded, own.alone = true, now
	}
	b.degraded(Granted, n, h.Key)
	return driver.Grant{Degraded: reason, Open: open}, nil
}

// extendThere has the store give h more time. What the store may rightly not know of is taken anew.
func (b *backend) extendThere(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	sent := time.Now()
	b.mu.Lock()
	own := b.find(h)
	doubt := own != nil && own.state != stored // it may be written there before the answer comes
	b.mu.Unlock()
	grant, err := b.store.Extend(ctx, h)
	b.mu.Lock()
	defer b.mu.Unlock()
	anew := false
	if own = b.find(h); errors.Is(err, driver.ErrLost) && own != nil && own.state != owed && (doubt || own.state != stored) {
		own.state, own.degraded, anew = unsure, true, true // others may have had the key meanwhile
		b.mu.Unlock()
		h.Fair, h.Turn, h.Fence = false, "", max(h.Fence, 1) // it stands here, so those who only wait there do not keep it out
		if grant, err = b.store.Acquire(ctx, h); errors.Is(err, driver.ErrNotAcquired) {
			err = driver.ErrTaken
		}
		b.mu.Lock()
	}
	switch {
	case err == nil:
		if h.Owner == n.owner { // what has failed works again; the renewals of others prove nothing, for a full server renews as well
			n.sample(sent, h, nil)
		}
		if grant, err = b.granted(ctx, n, h, sent, grant, b.local.Extend); err != nil && anew {
			b.undo(n, h) // its release may have come before
		}
	case errors.Is(err, driver.ErrUnavailable):
		n.sample(sent, h, err)
	case errors.Is(err, driver.ErrLost):
		b.lose(h, err)
	}
	return grant, err
}

func (b *backend) extendHere(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	now := time.Now()
	since, open := b.passed[h.Owner]
	if !open {
		if _, err := b.local.Extend(ctx, h); err != nil {
			return driver.Grant{}, err
		}
		own := b.note(n, h)
		if own.alone.IsZero() {
			own.state, own.alone = unsure, now
			b.degraded(CarriedOver, n, h.Key)
		}
		own.prolong(now.Add(h.TTL))
		since = own.alone
	}
	if most := b.settings.maxLocalHold; most > 0 && now.Add(h.TTL).Sub(since) > most {
		return driver.Grant{}, fmt.Errorf("%w: it may live for %v without its store (fallback.WithMaxLocalHold): %w", driver.ErrLost, most,
			driver.ErrUnavailable)
	}
	return driver.Grant{Degraded: reason, Open: b.settings.policy == Allow}, nil
}

// Release implements driver.Backend. Of work that was completed the engine tells the store when it is back: it repeats the call until
// then.
func (b *backend) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	n := b.enter(h.Key)
	own, away := b.find(h), n.away()
	repeated := after.Late // the engine tells once more of completed work
	if repeated && own != nil && own.told && !away {
		defer b.mu.Unlock()
		b.remove(own)
		return false, nil
	}
	_, open := b.passed[h.Owner]
	delete(b.passed, h.Owner)
	alone := open || own != nil && own.state == here // the store was not asked for it
	doubt := alone || own != nil && own.state != stored
	if !open {
		if others, err = b.local.Release(ctx, h, after); err != nil && away {
			after = driver.After{} // it had ended before, and nothing is kept
		}
	}
	keeps := after.Keep > 0
	if keeps || away && !alone {
		b.owe(n, h, after)
	} else {
		b.remove(own)
	}
	b.mu.Unlock()
	switch {
	case alone && !keeps:
		return others, err
	case !away:
		after.Late = keeps && doubt || repeated
		others, err = b.releaseThere(ctx, n, h, after, false)
	case !repeated && !alone: // a store that is full or read-only may still free, and this process may be about to end
		told := make(chan struct{})
		go func() {
			defer close(told)
			_, _ = b.releaseThere(context.WithoutCancel(ctx), n, h, after, false)
		}()
		select {
		case <-told:
		case <-time.After(askPause):
		}
	}
	if keeps && (away || alone && !repeated && err != nil) { // what has the key there may be an attempt that is being undone
		err = driver.ErrLater
	}
	return others, err
}

// large is a result that a server which is well may take too slowly, or never.
const large = 64 << 10

// releaseThere has the store end h. back: it is told on its way back, which the engine does not know.
func (b *backend) releaseThere(ctx context.Context, n *node, h driver.Hold, after driver.After, back bool) (others bool, err error) {
	sent := time.Now()
	others, err = b.store.Release(ctx, h, after)
	b.mu.Lock()
	defer b.mu.Unlock()
	if errors.Is(err, driver.ErrUnavailable) {
		if len(after.Result) <= large {
			n.sample(sent, driver.Hold{}, err) // replicas are not asked for
		}
	} else if own := b.find(h); err == nil && back && after.Keep > 0 && own != nil {
		own.told = true
	} else if !n.away() || n.writing { // else it is told again when it is back: until then those who ask are answered here
		b.remove(own)
	}
	return others, err
}

// undo has the store take back what nobody wants. It does so a little later, or those who wait would ask again and again.
func (b *backend) undo(n *node, h driver.Hold) {
	h.Turn = "" // its owner still waits
	b.owe(n, h, driver.After{})
	n.writeLater(h.Key.String(), askPause)
}

// Watch implements driver.Backend.
func (b *backend) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	b.mu.Lock()
	n := b.node(b.Node(key))
	b.mu.Unlock()
	there := b.store.Watch(key, wake)
	here := b.local.Watch(key, func(turn string) {
		if n.away() { // else the store knows better whose turn it is
			go wake(turn) // mu may be locked, and wake may lead back here
		}
	})
	return func() {
		there()
		here()
	}
}
