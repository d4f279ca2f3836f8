package sqllock

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
)

const minKeep = time.Second

// ErrMismatch means that the key of a [Submission] was committed with another fingerprint. The
// adapters and httplock.RefusalOf answer it with 422 or INVALID_ARGUMENT, and do not store that
// response.
var ErrMismatch = admit.ErrMismatch

// Submission identifies one piece of work across its retries.
type Submission struct {
	// Key is the same for every retry, and different for all other work. It may have any length
	// and any bytes, but must not be empty. Include the user in it if clients choose keys.
	Key string
	// Fingerprint identifies the content of the request, so that a key which is reused for another
	// request is refused. An empty fingerprint, stored or given, matches any other.
	Fingerprint string
	// Keep is how long the record is kept at least, counted from the call of Once: 1 s or more.
	// Choose it longer than any client keeps retrying.
	Keep time.Duration
}

// SubmissionOf returns the key, the fingerprint and the retention of the middleware or interceptor
// with replay (Idempotency or WithReplay) that admitted the request. It works in every adapter, also
// under an inner lock. In gin, pass c.Request.Context().
//
// A client's request that passed without its optional key has a random Key, so it is never taken for
// a retry, unless it has the submission of an outer middleware. One that failed open has its real Key.
// A keyless request sent through your router with a handler's context inherits that handler's
// submission. Give each such request its own key, unchanged on retries.
//
// The key does not include the prefix of the [core.Locks]. If tenants or services share the table,
// make them part of the key.
//
// Without replay or [WithSubmission] it returns the zero Submission, which [Once] refuses.
func SubmissionOf(ctx context.Context) Submission {
	return Submission(admit.SubmissionOf(ctx))
}

// WithSubmission returns a context for which [SubmissionOf] returns s. It lets a unit test call a
// handler without its middleware. A middleware with replay that runs under the context replaces s.
func WithSubmission(ctx context.Context, s Submission) context.Context {
	return admit.WithSubmission(ctx, admit.Submission(s))
}

func (s Submission) validate() error {
	if s == (Submission{}) {
		return fmt.Errorf("%w: %w: the Submission is empty: SubmissionOf needs a route with Idempotency or WithReplay, and the request's context (in gin, c.Request.Context())",
			core.ErrInvalidKey, core.ErrInvalidOption)
	}

	var keyErr, keepErr error
	if s.Key == "" {
		keyErr = fmt.Errorf("%w: Submission.Key is empty", core.ErrInvalidKey)
	}
	if s.Keep < minKeep {
		keepErr = fmt.Errorf("%w: Submission.Keep is %v: must be %v or more", core.ErrInvalidOption, s.Keep, minKeep)
	}
	return errors.Join(keyErr, keepErr)
}

// storedFingerprint returns the fingerprint as the table holds it: hashed, or nil if it is empty.
func (s Submission) storedFingerprint() []byte {
	if s.Fingerprint == "" {
		return nil
	}
	sum := sha256.Sum256([]byte(s.Fingerprint))
	return sum[:]
}
