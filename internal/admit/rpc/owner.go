package rpc

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"log/slog"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
)

// OwnerMetadata is the name of the metadata that carries one token for each lock that the caller
// holds.
const OwnerMetadata = "latchkit-owner"

const (
	// maxTokenAge is how long a call may take to arrive. It is less if the lease ends sooner.
	maxTokenAge = 5 * time.Minute

	// maxTokens limits the tokens that are read from one call, so that a client cannot make the
	// server decrypt thousands.
	maxTokens = 256

	// tokenLogInterval is the minimum time between two log lines about rejected tokens.
	tokenLogInterval = 10 * time.Second
)

// methodSecret derives the secret for one method, so that an intercepted token is useless for any
// other.
func (s *Settings) methodSecret(method string) []byte {
	h := hmac.New(sha256.New, s.secret)
	h.Write([]byte(FullMethod(method)))
	return h.Sum(nil)
}

// ExportOwners returns the tokens for an outgoing call. Without a secret there are none.
func (s *Settings) ExportOwners(ctx context.Context, method string) []string {
	if s.secret == nil {
		return nil
	}
	return core.ExportOwners(ctx, s.methodSecret(method), maxTokenAge)
}

// ImportOwners returns ctx with the locks of the valid tokens of an incoming call.
//
// If consumed is true, the adapter must remove the tokens from the metadata, because handlers log
// it or forward it to other services.
func (s *Server) ImportOwners(ctx context.Context, method string, tokens []string) (_ context.Context, consumed bool) {
	if s.secret == nil || len(tokens) == 0 {
		return ctx, false
	}

	secret := s.methodSecret(method)
	anyRejected := false
	for _, token := range tokens[:min(len(tokens), maxTokens)] {
		// ContextWithOwner returns its argument for an invalid token. The argument is a new pointer,
		// because comparing a context of an unknown type could panic.
		var before context.Context = &struct{ context.Context }{ctx}
		if after := core.ContextWithOwner(before, secret, token); after != before {
			ctx = after
		} else {
			anyRejected = true
		}
	}

	if anyRejected {
		s.tokenLog.warn(ctx, method, "check that both services have the same WithOwnerSecret, that their "+
			"clocks agree, and that no proxy renames the method")
	}
	return ctx, true
}

// logUnreadTokens explains a busy key on a server that received owner tokens but has no secret. It is
// called only after a rejection, because another lock in the chain may be the one that reads them.
func (s *Server) logUnreadTokens(ctx context.Context, method string) {
	if s.secret != nil {
		return
	}
	if tokens, _ := s.framework.Metadata(ctx, OwnerMetadata); len(tokens) > 0 {
		s.tokenLog.warn(ctx, method, "this interceptor has no WithOwnerSecret")
	}
}

// tokenLog logs calls with a rejected owner token, which otherwise look like contention. Any client
// can send tokens, so the rate is bounded.
type tokenLog struct {
	mu       sync.Mutex
	loggedAt time.Time
	calls    int // since loggedAt
}

func (l *tokenLog) warn(ctx context.Context, method, hint string) {
	if calls := l.count(time.Now()); calls > 0 {
		slog.WarnContext(ctx, "latchkit: owner token rejected, so the call does not share its caller's lock",
			"method", method, "calls", calls, "next", hint)
	}
}

// count records a call. It returns the number of calls to log, or 0 if it is too early.
func (l *tokenLog) count(now time.Time) int {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.calls++
	if now.Sub(l.loggedAt) < tokenLogInterval {
		return 0
	}

	calls := l.calls
	l.loggedAt, l.calls = now, 0
	return calls
}
