package rpc

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
)

const (
	defaultMaxReplay = 64 << 10
	minSecretLength  = 16
)

// Settings are the result of an interceptor's options.
type Settings struct {
	guard     admit.Guard
	maxReplay int
	methods   map[string]bool                                     // nil locks all methods
	isSuccess func(ctx context.Context, resp any, err error) bool // nil accepts only OK
	secret    []byte                                              // nil disables owner tokens

	// fingerprint identifies the request of a call under replay.
	fingerprint func(ctx context.Context, method string, req any) (string, error)
}

// DefaultSettings returns the settings before any option is applied.
func DefaultSettings() Settings {
	return Settings{maxReplay: defaultMaxReplay, fingerprint: messageFingerprint}
}

// Option is an adapter's option of the same name, which documents it. The constructors panic on
// invalid values.
type Option func(*Settings)

// WithLocker sets the locker.
func WithLocker(l core.Locker) Option {
	admit.RequireFunc("WithLocker", l)
	return func(s *Settings) { s.guard.Locker = l }
}

// WithAcquire adds options to each Acquire.
func WithAcquire(opts []core.Option) Option {
	admit.RequireOptions("WithAcquire", opts)
	return func(s *Settings) { s.guard.Acquire = append(s.guard.Acquire, opts...) }
}

// WithCooldown sets how long repetitions of a success are rejected.
func WithCooldown(d time.Duration) Option {
	admit.RequireDuration("WithCooldown", d)
	return func(s *Settings) { s.guard.Cooldown = d }
}

// WithReplay sets how long the response of a success is stored.
func WithReplay(keep time.Duration) Option {
	admit.RequireReplay(keep)
	return func(s *Settings) { s.guard.Replay = keep }
}

// WithMaxReplay sets the maximum size of a stored response.
func WithMaxReplay(n int) Option {
	admit.RequireBytes("WithMaxReplay", int64(n), 0)
	return func(s *Settings) { s.maxReplay = n }
}

// WithDetached keeps a handler running after its client has left.
func WithDetached() Option {
	return func(s *Settings) { s.guard.Detached = true }
}

// WithFingerprint makes replay compare the method and the result of key.
func (f *Framework) WithFingerprint(key KeyFunc) Option {
	fingerprint := customFingerprint(f.sourceOf("WithFingerprint", key))
	return func(s *Settings) { s.fingerprint = fingerprint }
}

// WithoutFingerprint makes replay compare only the method.
func WithoutFingerprint() Option {
	return func(s *Settings) { s.fingerprint = methodFingerprint }
}

// WithRetryAfter sets the delay that a rejected client is advised to wait.
func WithRetryAfter(d time.Duration) Option {
	admit.RequireDuration("WithRetryAfter", d)
	return func(s *Settings) { s.guard.RetryAfter = d }
}

// WithPerMethod makes the method part of the key.
func WithPerMethod() Option {
	return func(s *Settings) { s.guard.PerRoute = true }
}

// WithAllowDegraded sets whether a degraded lease admits a call.
func WithAllowDegraded(allow bool) Option {
	return func(s *Settings) { s.guard.RefuseDegraded = !allow }
}

// WithFailOpen admits calls without their lock during an outage.
func WithFailOpen() Option {
	return func(s *Settings) { s.guard.EnableFailOpen() }
}

// WithSuccess sets which results of a handler are a success.
func WithSuccess(isSuccess func(ctx context.Context, resp any, err error) bool) Option {
	admit.RequireFunc("WithSuccess", isSuccess)
	return func(s *Settings) { s.isSuccess = isSuccess }
}

// WithMethods restricts locking to methods.
func (f *Framework) WithMethods(methods []string) Option {
	if len(methods) == 0 {
		panic(f.Package + ": WithMethods: at least one method is required")
	}
	for _, method := range methods {
		f.requireMethod("WithMethods", method)
	}

	return func(s *Settings) {
		if s.methods == nil {
			s.methods = map[string]bool{}
		}
		for _, method := range methods {
			s.methods[method] = true
		}
	}
}

// WithOwnerSecret sets the secret that seals owner tokens.
func (f *Framework) WithOwnerSecret(secret []byte) Option {
	if len(secret) < minSecretLength {
		panic(fmt.Sprintf("%s: WithOwnerSecret(%d bytes): must be at least %d bytes", f.Package, len(secret), minSecretLength))
	}

	secret = bytes.Clone(secret)
	return func(s *Settings) { s.secret = secret }
}
