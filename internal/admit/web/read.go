package web

import (
	"errors"
	"net/http"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
)

// ReadSettings say how a request is read before its lock is taken.
type ReadSettings struct {
	// MaxBody is the size limit of a buffered body.
	MaxBody int64
	// Fingerprint says how replay tells a retry from another request with the same key.
	Fingerprint FingerprintMode

	passesSafeMethods bool // GET, HEAD and OPTIONS have no key
}

func defaultReadSettings() ReadSettings { return ReadSettings{MaxBody: reqbody.DefaultLimit} }

// RequestReader is the part of an [Exchange] that runs the user's functions on the request.
type RequestReader interface {
	// Key reads the request's key.
	Key() (string, error)
	// FingerprintValue calls the function given to WithFingerprint. It is used only with
	// CustomFingerprint.
	FingerprintValue() (string, error)
}

// bodyLimitDetector is implemented by a RequestReader whose framework has its own error for a body
// that is too large.
type bodyLimitDetector interface {
	IsBodyLimitError(err error) bool
}

// lenientReader is implemented by a RequestReader that lets some requests pass without a lock instead
// of rejecting them.
type lenientReader interface {
	// PassesDespite reports whether the request passes although reading it has returned err.
	PassesDespite(err error) bool
}

// readRequest reads the key and the fingerprint of r, and reserves the body's share of the budget in
// res. The caller must release res when the request has finished waiting, also after an error.
//
// It returns [admit.ErrNoKey] for a request whose handler runs without a lock.
func (s *Settings) readRequest(connection http.ResponseWriter, r *http.Request, x RequestReader, res *reqbody.Reservation) (admit.Request, error) {
	if r.Body == nil || r.Body == http.NoBody {
		return s.identify(r, x, func() {})
	}

	// A user's function may replace or wrap r.Body, so the scope is renewed after each has run.
	enterScope := func() { reqbody.EnterScope(connection, r, s.MaxBody) }
	defer reqbody.LeaveScope(r)

	request, err := s.identify(r, x, enterScope)
	if lenient, ok := x.(lenientReader); ok && err != nil && lenient.PassesDespite(err) {
		return request, admit.ErrNoKey
	}
	if err != nil || request.Key == "" || r.Body == nil {
		return request, recognizeBodyLimit(x, err)
	}

	request.OverBudget = !res.Count(r)
	if staysUnread := s.Replay > 0 && s.Fingerprint == NoFingerprint; !staysUnread {
		err = reqbody.Prefetch(connection, r, s.MaxBody, res)
	}
	return request, err
}

// identify reads the key and the fingerprint, and calls beforeEach before either.
func (s *Settings) identify(r *http.Request, x RequestReader, beforeEach func()) (request admit.Request, err error) {
	if s.passesSafeMethods && isSafeMethod(r.Method) {
		return request, admit.ErrNoKey
	}

	beforeEach()
	request.Key, err = x.Key()
	if err != nil || request.Key == "" || s.Replay == 0 {
		return request, err
	}

	beforeEach()
	switch s.Fingerprint {
	case DefaultFingerprint:
		request.Fingerprint, err = defaultFingerprint(r)
	case CustomFingerprint:
		request.Fingerprint, err = customFingerprint(r, x)
		if errors.Is(err, admit.ErrNoKey) { // an absent fingerprint must not drop the lock
			beforeEach()
			request.Fingerprint, err = defaultFingerprint(r)
		}
	case NoFingerprint:
	}
	return request, err
}

// recognizeBodyLimit turns err into a 413 if the framework's own body limit caused it.
func recognizeBodyLimit(x RequestReader, err error) error {
	detector, ok := x.(bodyLimitDetector)
	if err == nil || !ok {
		return err
	}
	if keyErr := (*admit.KeyError)(nil); errors.As(err, &keyErr) && detector.IsBodyLimitError(keyErr.Cause) {
		return reqbody.OverServerLimit(keyErr.Cause)
	}
	return err
}
