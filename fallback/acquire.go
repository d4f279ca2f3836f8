package fallback

import (
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// degradedReason is the [driver.Grant.Degraded] of every degraded hold: the breaker is open.
const degradedReason = "open"

// Acquire implements [driver.Backend].
func (b *Backend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Parked || h.Resumed {
		return b.acquireTransfer(ctx, h)
	}
	return b.route(ctx, h, b.acquireRemote, b.acquireLocalLocked)
}

func (b *Backend) acquireRemote(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	sent := time.Now()
	if err := b.checkUnsyncedHolds(ctx, h); err != nil {
		return driver.Grant{}, err
	}

	grant, err := b.callAcquire(ctx, h)
	if errors.Is(err, driver.ErrUnavailable) {
		err = n.recordFailure(sent, h, err)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if !errors.Is(err, driver.ErrUnavailable) {
		n.recordReplyLocked(sent, err)
	}
	if err != nil {
		// The server may have granted it anyway. The engine rolls that back once it stops trying.
		return grant, err
	}

	h.Fence = grant.Fence
	grant, err = b.acceptGrantLocked(ctx, n, h, sent, grant, b.local.Acquire)
	if err != nil {
		b.rollBackLocked(n, h)
		markSilent(err) // the grant has removed the waiter from the remote wait queue
	}
	return grant, err
}

// checkUnsyncedHolds refuses h if it conflicts with a hold of this process that the remote backend
// may not know yet. Otherwise the backend would grant h, and h would block that hold's resync.
func (b *Backend) checkUnsyncedHolds(ctx context.Context, h driver.Hold) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.holds.hasUnsynced(h.Key) {
		return nil
	}

	trial := b.toLocalLocked(h, time.Now())
	trial.Fair, trial.Turn = false, ""
	_, err := b.local.Acquire(ctx, trial)
	if err == nil {
		_, _ = b.local.Release(ctx, trial, driver.After{})
	}
	markSilent(err)
	return err
}

// markSilent makes a waiter poll if err is a refusal by the local backend. The remote backend does
// not know that waiter and will not wake it.
func markSilent(err error) {
	var busy *driver.NotAcquiredError
	if errors.As(err, &busy) {
		busy.Silent = true
	}
}

// acceptGrantLocked records that the remote backend granted or extended h, provided that mirror
// can do the same in the local backend. That fails if others in this process hold the key or if
// the hold has ended locally. The grant is then void, and the caller must roll it back.
func (b *Backend) acceptGrantLocked(ctx context.Context, n *node, h driver.Hold, sent time.Time, grant driver.Grant,
	mirror func(context.Context, driver.Hold) (driver.Grant, error),
) (driver.Grant, error) {
	if _, err := mirror(ctx, b.toLocalLocked(h, sent)); err != nil {
		return driver.Grant{}, err
	}

	own := b.holds.track(n, h)
	b.holds.setState(own, stored)
	own.localSince = time.Time{}
	own.Fence = h.Fence
	own.extendTo(sent.Add(h.TTL))
	if own.degraded {
		grant.Degraded = degradedReason
	}
	return grant, nil
}

func (b *Backend) acquireLocalLocked(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	now := time.Now()
	if b.settings.policy == Allow {
		b.failOpen[h.Owner] = now
		b.reportDegradedLocked(Granted, n, h.Key)
		return driver.Grant{Degraded: degradedReason, Open: true}, nil
	}

	if err := n.checkDrainLocked(); err != nil {
		return driver.Grant{}, err
	}
	if _, err := b.local.Acquire(ctx, b.toLocalLocked(h, now)); err != nil {
		return driver.Grant{}, err
	}

	own := b.holds.track(n, h)
	own.degraded, own.localSince = true, now
	b.reportDegradedLocked(Granted, n, h.Key)
	return driver.Grant{Degraded: degradedReason}, nil
}

// toLocalLocked adapts h, which was requested at sent, to the local backend. It gets the rest of
// its TTL and no replicas. If it joins an exported hold, it joins this process's part of that
// hold, or is an ordinary hold if there is none.
func (b *Backend) toLocalLocked(h driver.Hold, sent time.Time) driver.Hold {
	h.TTL = max(h.TTL-time.Since(sent), time.Millisecond)
	h.Replicas = 0
	if h.Join != "" {
		h.Join = b.holds.participant(h)
	}
	return h
}
