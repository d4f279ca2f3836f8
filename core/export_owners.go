package core

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// This file implements reentrancy across processes. If a service holds order 42 and calls another
// service that also locks order 42, the two deadlock. To avoid that, the first exports its lease as
// a token, and the second puts the token into its context. The second's Acquire then joins the
// hold: it gets the same fencing token and a lease that it renews itself. The key is freed when
// both have released it, in either order.
//
// A token is encrypted with a shared secret, so it reveals neither key nor owner in transit. It is
// a bearer token: anyone who can present it to a service with that secret can join the hold until
// the token expires or the hold ends, and can keep the key locked from then on. It does not allow
// releasing or extending another lease, or making a token for another key. Use tokens only between
// services that trust each other, send them over encrypted connections, and keep them out of logs.

// minSecretLen is the minimum length of a secret in bytes.
const minSecretLen = 16

// Export returns a token with which another process can join the lease's hold; see
// [ContextWithOwner]. The token is valid for ttl, at most 24 h, or until the hold ends. secret must
// have at least 16 bytes and be the same in both processes, and their clocks should agree to well
// within ttl. An exported lease is not handed off inside this engine.
//
// Export returns [ErrInvalidOption] for an invalid secret or ttl, for a semaphore permit, and for a
// backend that cannot share a hold. It returns [ErrLost] or [ErrNotHeld] if the lease has ended, and
// [ErrUnavailable] if the lease is degraded.
func (l *Lease) Export(secret []byte, ttl time.Duration) (string, error) {
	switch {
	case len(secret) < minSecretLen:
		return "", driver.Invalid("Export", fmt.Sprintf("a secret of %d bytes", len(secret)), "at least 16 bytes")
	case ttl <= 0 || ttl > MaxTTL:
		return "", driver.Invalid("Export", ttl, "positive and at most 24h")
	case l == nil || l.hold == nil:
		return "", fmt.Errorf("%w: no lease to export", ErrNotHeld)
	}

	if err := l.pin(); err != nil {
		return "", err
	}

	h := l.hold
	switch {
	case l.Degraded():
		return "", fmt.Errorf("%w: %s is held by the fallback, so other processes cannot join it", ErrUnavailable, driver.Quote(l.Key()))
	case h.Kind == Limited:
		return "", fmt.Errorf("%w: Export of %s: a semaphore permit cannot be shared", ErrInvalidOption, driver.Quote(l.Key()))
	case h.grant.Alone:
		return "", fmt.Errorf("%w: Export of %s: the backend %s cannot share a lock between processes", ErrInvalidOption, driver.Quote(l.Key()), l.Backend())
	}

	r := remoteHold{name: h.Key.String(), kind: h.Kind, owner: h.Owner, fence: l.fence, expires: time.Now().Add(ttl)}
	return r.seal(secret), nil
}

// clockSkew is the allowance for clock differences and transit time, so that the token of a lease
// that is near its deadline is not rejected on arrival.
const clockSkew = 5 * time.Second

// ExportOwners returns a token, as [Lease.Export] does, for each hold under which ctx runs. That
// includes holds added by [ContextWithOwner], so a hold can pass along a chain of calls. Holds that
// cannot be exported are skipped.
//
// The tokens are meant for a call that is made now. They expire after ttl, or 5 s after the lease's
// current deadline if that is earlier.
func ExportOwners(ctx context.Context, secret []byte, ttl time.Duration) (tokens []string) {
	exported := map[string]bool{}
	for lease := range scopeOf(ctx).leases(anyKey) {
		if exported[lease.hold.Key.String()] {
			continue
		}
		if token, err := lease.Export(secret, min(ttl, lease.Remaining()+clockSkew)); err == nil {
			tokens = append(tokens, token)
			exported[lease.hold.Key.String()] = true
		}
	}

	first, _ := ctx.Value(remoteHoldKey{}).(*remoteHold)
	for r := first; r != nil; r = r.next {
		if !exported[r.name] && len(secret) >= minSecretLen {
			exported[r.name] = true
			tokens = append(tokens, r.forward(secret, ttl))
		}
	}
	return tokens
}

// forward returns a token for the next process in a chain. It is valid for at least clockSkew,
// because the holder may have renewed its lease since it made the original token.
func (r remoteHold) forward(secret []byte, ttl time.Duration) string {
	r.expires = time.Now().Add(min(ttl, max(time.Until(r.expires), clockSkew)))
	return r.seal(secret)
}

// ContextWithOwner returns a context in which an Acquire of the token's key joins the exported hold.
// That works for as long as the hold lasts, even after the token has expired. Once the hold has
// ended, Acquire returns [ErrLost], because the work that it belongs to is no longer protected.
//
// If the token is forged, damaged, expired or made with another secret, ContextWithOwner counts it
// in [OwnerTokens] and returns ctx unchanged.
func ContextWithOwner(ctx context.Context, secret []byte, token string) context.Context {
	r := openToken(secret, token)
	switch {
	case r == nil:
		ownerCounts.forged.Add(1)
		return ctx
	case !time.Now().Before(r.expires):
		ownerCounts.expired.Add(1)
		return ctx
	}

	ownerCounts.accepted.Add(1)
	r.next, _ = ctx.Value(remoteHoldKey{}).(*remoteHold)
	return context.WithValue(ctx, remoteHoldKey{}, r)
}

// OwnerCounts counts the tokens that this process has received, by result.
type OwnerCounts struct {
	Accepted int64
	Forged   int64 // forged, damaged, or made with another secret or for another RPC method
	Expired  int64 // expired on arrival
	Foreign  int64 // Acquires under a token that was for another key
}

// OwnerTokens returns the counts since the start of the process.
func OwnerTokens() OwnerCounts {
	return OwnerCounts{
		Accepted: ownerCounts.accepted.Load(),
		Forged:   ownerCounts.forged.Load(),
		Expired:  ownerCounts.expired.Load(),
		Foreign:  ownerCounts.foreign.Load(),
	}
}

var ownerCounts struct{ accepted, forged, expired, foreign atomic.Int64 }

// remoteHold is the content of a token: a hold of another process. A context carries a list of them.
type remoteHold struct {
	name    string // the lock's name in the backend
	kind    Kind
	owner   string
	fence   int64
	expires time.Time // the token must arrive before this time
	next    *remoteHold
}

type remoteHoldKey struct{}

// joinRemoteHold turns the waiter's request into one that joins another process's hold, if the
// context carries a token for its key.
func (w *waiter) joinRemoteHold() error {
	first, _ := w.ctx.Value(remoteHoldKey{}).(*remoteHold)
	for r := first; r != nil; r = r.next {
		if r.name != w.Key.String() {
			continue
		}
		if err := w.checkNestedMode(r.kind); err != nil {
			return err
		}

		// The hold exists or it does not, so there is nothing to wait for.
		w.Kind, w.Limit, w.Fair, w.Replicas, w.wait = r.kind, 0, false, 0, 0
		w.Join, w.Fence = r.owner, r.fence
		return nil
	}

	if first != nil {
		ownerCounts.foreign.Add(1)
	}
	return nil
}
