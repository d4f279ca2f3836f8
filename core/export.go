package core

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Re-entry across processes. A service that holds order 42 calls another, which locks order 42 as well. Without more, the
// two wait for each other. With it the first exports its lease as a token, the second puts the token into the context
// of what it does for the first, and its Acquire takes part in the hold: the same fence, a lease and renewals of its
// own, and the key is freed with the last of them, in whatever order they end.
//
// A token is sealed (AES-GCM) with a secret that both ends have been given, so that on its way it shows neither key nor owner.
// Whoever has seen one and can give it to a service with that secret may lock its key beside the holder: until the token
// expires or the hold has ended. The key then stays locked for as long as he works. He cannot release or extend the lease
// of anybody else, nor make a token for another key. So tokens are for services that trust each other, travel over
// encrypted connections, and are kept out of logs. grpclock carries them in the metadata of calls, and has each be good for
// one method.

// minSecret is how many bytes a secret has at least.
const minSecret = 16

// Export returns a token under which another process may take part in the lease's hold, until ttl has passed (up to
// 24 h) or the hold has ended. secret has 16 bytes or more, and is the same on both ends; their clocks should agree
// within much less than ttl. From then on the key goes back to the backend with the last who takes part: the lease is
// not passed on inside this process.
//
// ErrInvalidOption: a secret or ttl out of range, a limited hold, whose permit is for one, or a Backend that cannot
// count. ErrLost, ErrNotHeld: the lease has ended. ErrUnavailable: it is held without the store, so nobody else knows it.
func (l *Lease) Export(secret []byte, ttl time.Duration) (string, error) {
	switch {
	case len(secret) < minSecret:
		return "", driver.Invalid("Export", fmt.Sprintf("a secret of %d bytes", len(secret)), "16 bytes or more")
	case ttl <= 0 || ttl > MaxTTL:
		return "", driver.Invalid("Export", ttl, "more than 0, up to 24h")
	case l == nil || l.hold == nil:
		return "", fmt.Errorf("%w: no lease to export", ErrNotHeld)
	}
	if err := l.bind(); err != nil {
		return "", err
	}
	h := l.hold
	switch {
	case l.Degraded():
		return "", fmt.Errorf("%w: %s is held without the store", ErrUnavailable, driver.Quote(l.Key()))
	case h.Kind == Limited:
		return "", fmt.Errorf("%w: Export of %s: a permit is for one", ErrInvalidOption, driver.Quote(l.Key()))
	case h.grant.Alone:
		return "", fmt.Errorf("%w: Export of %s: a lock in %s is for one process", ErrInvalidOption, driver.Quote(l.Key()), l.Backend())
	}
	return carried{name: h.Key.String(), kind: h.Kind, owner: h.Owner, fence: l.fence, until: time.Now().Add(ttl)}.seal(secret), nil
}

// clocksDiffer is how much the clocks of two machines may differ, and a call may take to arrive, without a token being refused
// whose holder's deadline is near.
const clocksDiffer = 5 * time.Second

// ExportOwners returns a token, as Export does, for each hold under which ctx runs: of its leases, and of those that
// came with ContextWithOwner, so that a chain of calls may be longer than one. They are for a call that is made now, and
// have to arrive within ttl, and within 5 s after the deadline that the lease has now. What cannot be exported is left out.
func ExportOwners(ctx context.Context, secret []byte, ttl time.Duration) (tokens []string) {
	done := map[string]bool{}
	lease, _ := FromContext(ctx)
	for ; lease != nil; lease = lease.outer {
		if lease.hold == nil || done[lease.hold.Key.String()] {
			continue
		}
		if token, err := lease.Export(secret, min(ttl, lease.Remaining()+clocksDiffer)); err == nil {
			tokens = append(tokens, token)
			done[lease.hold.Key.String()] = true
		}
	}
	first, _ := ctx.Value(carriedKey{}).(*carried)
	for c := first; c != nil; c = c.next {
		if !done[c.name] && len(secret) >= minSecret {
			done[c.name] = true
			tokens = append(tokens, c.sendOn(secret, ttl))
		}
	}
	return tokens
}

// sendOn returns a token for the next in a chain. The holder may have renewed his lease since, which is not known here.
func (c carried) sendOn(secret []byte, ttl time.Duration) string {
	c.until = time.Now().Add(min(ttl, max(time.Until(c.until), clocksDiffer)))
	return c.seal(secret)
}

// ContextWithOwner returns ctx as one whose Acquires of the token's key take part in the hold that was exported: for as long
// as it lasts, also when the token has expired meanwhile. An Acquire after the end of that hold is ErrLost, for the work that
// it belongs to is not protected any more. A token that is forged, made with another secret, damaged or expired is ignored,
// and counted: ctx is returned as it is.
func ContextWithOwner(ctx context.Context, secret []byte, token string) context.Context {
	c := openToken(secret, token)
	switch {
	case c == nil:
		ownerCounts.forged.Add(1)
		return ctx
	case !time.Now().Before(c.until):
		ownerCounts.expired.Add(1)
		return ctx
	}
	ownerCounts.accepted.Add(1)
	c.next, _ = ctx.Value(carriedKey{}).(*carried)
	return context.WithValue(ctx, carriedKey{}, c)
}

// OwnerCounts tells what became of the tokens that this process was given.
type OwnerCounts struct {
	Accepted int64
	Forged   int64 // forged, damaged, or made with another secret or for another method
	Expired  int64 // too old when it came
	Foreign  int64 // an Acquire under a token was for another key
}

// OwnerTokens returns the counts since the start of the process.
func OwnerTokens() OwnerCounts {
	return OwnerCounts{ownerCounts.accepted.Load(), ownerCounts.forged.Load(), ownerCounts.expired.Load(),
		ownerCounts.foreign.Load()}
}

var ownerCounts struct{ accepted, forged, expired, foreign atomic.Int64 }

// carried is a hold of another process.
type carried struct {
	name  string // the lock's name in the backend
	kind  Kind
	owner string
	fence int64
	until time.Time // when it has to have come
	next  *carried
}

type carriedKey struct{}

// takePart has c ask for a part in the hold of another process on whose behalf it runs, if there is one.
func (c *caller) takePart() error {
	first, _ := c.ctx.Value(carriedKey{}).(*carried)
	for held := first; held != nil; held = held.next {
		if held.name != c.Key.String() {
			continue
		}
		if err := c.within(held.kind); err != nil {
			return err
		}
		c.Kind, c.Limit, c.Fair, c.Replicas, c.wait = held.kind, 0, false, 0, 0
		c.Join, c.Fence = held.owner, held.fence
		return nil
	}
	if first != nil {
		ownerCounts.foreign.Add(1)
	}
	return nil
}

// A token is base64url(salt, sealed). Sealed are kind, expiry (ms since 1970), fence, owner and the name of the lock.
const (
	tokenSalt  = 16
	tokenOwner = 1 + 8 + 8 // where the owner stands
	tokenName  = tokenOwner + 32
)

var tokenText = base64.RawURLEncoding.Strict()

func (c carried) seal(secret []byte) string {
	text := []byte{byte(c.kind)}
	text = binary.BigEndian.AppendUint64(text, uint64(c.until.UnixMilli()))
	text = binary.BigEndian.AppendUint64(text, uint64(c.fence))
	text = append(append(text, c.owner...), c.name...)
	salt := make([]byte, tokenSalt)
	rand.Read(salt) // never fails; see its documentation
	return tokenText.EncodeToString(tokenCipher(secret, salt).Seal(salt, nil, text, nil))
}

// openToken returns what a genuine token says, or nil. It does not look at its expiry.
func openToken(secret []byte, token string) *carried {
	raw, err := tokenText.DecodeString(token)
	if err != nil || len(secret) < minSecret || len(raw) < tokenSalt || strings.ContainsAny(token, "\r\n") { // which decoders skip
		return nil
	}
	text, err := tokenCipher(secret, raw[:tokenSalt]).Open(nil, nil, raw[tokenSalt:], nil)
	if err != nil || len(text) <= tokenName {
		return nil
	}
	return &carried{
		kind:  Kind(text[0]),
		until: time.UnixMilli(int64(binary.BigEndian.Uint64(text[1:]))),
		fence: int64(binary.BigEndian.Uint64(text[9:])),
		owner: string(text[tokenOwner:tokenName]),
		name:  string(text[tokenName:]),
	}
}

// tokenCipher seals one token. Each has a key of its own, for one key must not seal billions of them.
func tokenCipher(secret, salt []byte) cipher.AEAD {
	h := hmac.New(sha256.New, secret)
	h.Write([]byte("latchkit owner token 1"))
	h.Write(salt)
	block, err := aes.NewCipher(h.Sum(nil))
	if err != nil {
		panic(err) // the key has 32 bytes
	}
	sealer, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // AES has blocks of 16 bytes
	}
	return sealer
}
