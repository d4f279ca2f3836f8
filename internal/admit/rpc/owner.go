package rpc

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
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
	for _, token := range tokens[:min(len(tokens), maxTokens)] {
		ctx = core.ContextWithOwner(ctx, secret, token)
	}
	return ctx, true
}
