package web

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit"
)

// ReadSettings say how a request is read before its lock is taken.
type ReadSettings struct {
	// MaxBody is how much of a body is read before the lock is requested.
	MaxBody int64
}

func defaultReadSettings() ReadSettings { return ReadSettings{MaxBody: defaultMaxBody} }

// RequestReader is the part of an [Exchange] that runs the user's functions on the request.
type RequestReader interface {
	// Key reads the request's key.
	Key() (string, error)
}

// readRequest reads the key and the fingerprint of r. The caller must call release when the request
// is over, also after an error.
func (s *Settings) readRequest(r *http.Request, x RequestReader) (request admit.Request, release func(), err error) {
	release = func() {}

	capBody(r, s.MaxBody)
	request.Key, err = x.Key()
	if err == nil && request.Key != "" && s.Replay > 0 {
		request.Fingerprint, err = fingerprint(r)
	}
	uncapBody(r)
	if err != nil || request.Key == "" {
		return request, release, err
	}

	readAhead(r, s.MaxBody)
	return request, release, nil
}
