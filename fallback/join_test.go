package fallback_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

// callUnder returns the context that another service gets when it is called under lease.
func callUnder(t *testing.T, lease *core.Lease) context.Context {
	t.Helper()
	secret := []byte("sixteen bytes ok")
	token, err := lease.Export(secret, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return core.ContextWithOwner(t.Context(), secret, token)
}

// join acquires the key of lease in another service, with an owner token.
func join(t *testing.T, locks *core.Locks, lease *core.Lease) *core.Lease {
	t.Helper()
	joined, err := locks.Acquire(callUnder(t, lease), lease.Key())
	if err != nil {
		t.Fatal(err)
	}
	return joined
}

// A chain of calls reaches a service twice, the second time with the token of another service's lease.
func TestJoin_ChainReturns(t *testing.T) {
	for name, first := range map[string]func(t *testing.T, s *store, a *core.Locks) *core.Lease{
		"to the holder": func(t *testing.T, _ *store, a *core.Locks) *core.Lease { return acquire(t, a, "k") },
		"to a holder by hand-off": func(t *testing.T, _ *store, a *core.Locks) *core.Lease {
			previous := acquire(t, a, "k")
			time.AfterFunc(time.Millisecond, func() { release(t, previous) })
			next := acquire(t, a, "k", waitLong)
			if next.Fence() != previous.Fence()+1 {
				t.Fatal("it was not handed off")
			}
			return next
		},
		"to a service that has joined": func(t *testing.T, s *store, a *core.Locks) *core.Lease {
			holder := acquire(t, newEngine(t, s), "k")
			defer release(t, holder)
			return join(t, a, holder)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				a, b := newEngine(t, fallback.Wrap(s)), newEngine(t, fallback.Wrap(s))
				outer := first(t, s, a)
				middle := join(t, b, outer)
				inner := join(t, a, middle)

				time.Sleep(time.Minute) // some renewals
				for _, lease := range []*core.Lease{outer, middle, inner} {
					wantBusy(t, a, "k")
					release(t, lease)
				}
				release(t, acquire(t, a, "k"))
			})
		})
	}
}

// In an outage nothing verifies a token, so that of an earlier hold must not open a later one.
func TestJoin_EndedHoldInOutage(t *testing.T) {
	for name, grantedLocally := range map[string]bool{"beside a remote grant": false, "beside a local grant": true} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				locks := newEngine(t, fallback.Wrap(s))
				ended := acquire(t, newEngine(t, s), "k")
				stale := callUnder(t, ended)
				release(t, ended)

				if grantedLocally {
					openBreaker(t, s, locks, down)
				}
				defer release(t, acquire(t, locks, "k"))
				openBreaker(t, s, locks, down)

				if _, err := locks.Acquire(stale, "k"); !errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("got %v, want ErrNotAcquired", err)
				}
			})
		})
	}
}
