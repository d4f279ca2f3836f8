package admit

import (
	"context"
	"errors"
	"time"
)

// ErrMismatch reports that a submission's key was already used for a different request. A handler
// that ends with it is answered with a Mismatch rejection, which is never stored.
var ErrMismatch = errors.New("latchkit: the key was already used for a different request")

// Submission identifies one piece of work that a client may send several times.
type Submission struct {
	// Key names the submission. That of a middleware is its lock key, which includes the operation
	// under WithPerRoute. It does not include the locker's prefix, so that a record in a database
	// outlives a change of the backend's configuration.
	Key string
	// Fingerprint distinguishes different requests with the same Key. An empty one matches any.
	Fingerprint string
	// Keep is how long the submission is remembered.
	Keep time.Duration
}

// givenSubmission is the context value of WithSubmission.
type givenSubmission struct {
	Submission
	under *Admission // the innermost admission around it, or nil
}

type givenSubmissionKey struct{}

// WithSubmission returns a context that has the submission s without an admission.
func WithSubmission(ctx context.Context, s Submission) context.Context {
	return context.WithValue(ctx, givenSubmissionKey{}, givenSubmission{s, admissionOf(ctx)})
}

// SubmissionOf returns the innermost submission that ctx runs under, which is that of an admission
// with Replay or of WithSubmission. It returns the zero Submission if there is none.
func SubmissionOf(ctx context.Context) Submission {
	given, _ := ctx.Value(givenSubmissionKey{}).(givenSubmission)
	for a := admissionOf(ctx); a != nil && a != given.under; a = admissionOf(a.outer) {
		if a.submission != nil {
			return a.submission.Submission
		}
	}
	return given.Submission
}
