package core

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/latchkit/latchkit/core/driver"
)

// Inspect returns the current state of key in the backend. It makes one backend call of at most
// 2 s, and changes nothing.
//
// It returns [ErrUnavailable], [ErrDenied] or [ErrInvalidKey] as Acquire does, [ErrConflict] if the
// value at the key is not a lock, and [ErrInvalidOption] if the backend does not support inspection.
func (locks *Locks) Inspect(ctx context.Context, key string) (Info, error) {
	fullKey, inspector, err := locks.inspectorFor(key)
	if err != nil {
		return Info{Key: fullKey.Name}, err
	}

	info, err := await(ctx, func(ctx context.Context) (info Info, err error) {
		err = errBackendPanic
		locks.guard.Call("Backend.Inspect", func() { info, err = inspector.Inspect(ctx, fullKey) })
		return info, err
	})
	info.Key, info.Backend = fullKey.Name, locks.backendName
	if err != nil {
		return info, keyError("inspect", key, err)
	}

	locks.mu.Lock()
	defer locks.unlock()
	if ks := locks.keys[fullKey]; ks != nil {
		ks.markLocalHoldersLocked(info.Holders)
	}
	for i := range info.Holders {
		holder := &info.Holders[i]
		holder.Label, holder.Transferred = strings.CutPrefix(holder.Label, transferredLabel)
	}
	return info, nil
}

// markLocalHoldersLocked adds what only this process knows to the holders that are its own. The
// backend does not reveal owner tokens, so they are matched by their description.
func (ks *keyState) markLocalHoldersLocked(holders []Holder) {
	type description struct {
		label, note string
		sinceMillis int64
	}
	local := make(map[description]*hold, len(ks.holds))
	for _, h := range ks.holds {
		local[description{h.Label, h.Note, h.Since.UnixMilli()}] = h
	}

	for i := range holders {
		holder := &holders[i]
		if h := local[description{holder.Label, holder.Note, holder.Since.UnixMilli()}]; h != nil {
			holder.Here, holder.Fence, holder.Count, holder.Since = true, h.Fence, len(h.leases), h.began
		}
	}
}

// ForceRelease removes all holders of key, and ends a cooldown. It is meant for operators.
//
// A lease of this engine is lost at once. A holder on another engine keeps working until its next
// renewal, or until its deadline if it is not renewed. A free key is not an error; the errors are
// those of [Locks.Inspect].
func (locks *Locks) ForceRelease(ctx context.Context, key string) error {
	fullKey, inspector, err := locks.inspectorFor(key)
	if err != nil {
		return err
	}

	_, err = await(ctx, func(ctx context.Context) (struct{}, error) {
		err := errBackendPanic
		locks.guard.Call("Backend.ForceRelease", func() { err = inspector.ForceRelease(ctx, fullKey) })
		if err == nil {
			locks.verifyHoldsAfterForce(fullKey)
		}
		return struct{}{}, err
	})
	if err != nil {
		return keyError("force release", key, err)
	}
	return nil
}

// verifyHoldsAfterForce checks every local hold of key with the backend. Simply ending them all
// would be wrong for a hold that was granted just after the force.
func (locks *Locks) verifyHoldsAfterForce(key driver.Key) {
	var holds []*hold
	locks.mu.Lock()
	if ks := locks.keys[key]; ks != nil {
		ks.generations.forces++
		for c := ks.completions.front(); c != nil; c = ks.completions.front() {
			c.cancelLocked()
		}
		holds = slices.Clone(ks.holds)
	}
	locks.unlock()

	var wg sync.WaitGroup
	for _, h := range holds { // concurrently, so that the calls share round trips
		wg.Go(h.verifyAfterForce)
	}
	wg.Wait()
}

// verifyAfterForce ends the hold if the backend no longer has it. It extends by the hold's own TTL,
// because a RedLock derives its timeouts from that.
func (h *hold) verifyAfterForce() {
	_ = h.extend(context.Background(), h.TTL, driver.ReasonForced) // extend records the loss
}

// inspectorFor returns the backend's form of key, and its Inspector. It copies key, because a call of
// the backend goes on after its caller's context has ended.
func (locks *Locks) inspectorFor(key string) (driver.Key, driver.Inspector, error) {
	fullKey := driver.Key{Prefix: locks.settings.Key.Prefix, Name: strings.Clone(key)}
	if key == "" {
		return fullKey, nil, errEmptyKey
	}
	inspector, ok := locks.backend.(driver.Inspector)
	if !ok {
		return fullKey, nil, fmt.Errorf("%w: the backend %q cannot inspect", ErrInvalidOption, locks.backendName)
	}
	return fullKey, inspector, nil
}
