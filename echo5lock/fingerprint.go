package echo5lock

import (
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// WithFingerprint sets how [WithReplay] recognizes a retry: by the method, the path and the result of
// key, instead of the method, path, query and body. A request that has the same lock key and differs
// in one of these gets 422. An error or an empty result from key results in 400.
//
// Use [JSONHash] for clients that encode their JSON anew for each retry, or a [Join] of the fields
// that matter. The option has no effect without WithReplay.
func WithFingerprint(key KeyFunc) Option {
	admit.RequireFunc("WithFingerprint", key)
	return func(m *middleware) { m.Fingerprint, m.fingerprint = web.CustomFingerprint, key }
}

// WithoutFingerprint makes [WithReplay] treat every request with the same key as a retry. Use it for
// webhooks, whose redeliveries carry a new timestamp or signature. The body is not buffered unless
// the key is read from it, so it may have any size.
//
// Not even the method and the path are compared, so routes must not share keys. The option has no
// effect without WithReplay. Of WithFingerprint and WithoutFingerprint, the last one applies.
//
// The [upload of a retry] is read and discarded before its replay, so put a size limit outside the lock.
//
// [upload of a retry]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#the-upload-of-a-retry
func WithoutFingerprint() Option {
	return func(m *middleware) { m.Fingerprint, m.fingerprint = web.NoFingerprint, nil }
}
