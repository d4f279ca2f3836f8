package ginlock

import (
	"errors"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// keyFuncs are the user's functions that read a request.
type keyFuncs struct {
	key         KeyFunc
	fingerprint KeyFunc // nil without WithFingerprint
}

// Key lets a request pass if it has neither a route nor a usable key. The key function may rely on a
// route, and a 404 must not become a 400 or a 500.
func (x *exchange) Key() (string, error) {
	key, err := x.key(x.c)
	if x.hasRoute || err == nil && key != "" {
		return key, err
	}

	if err != nil {
		x.LogIgnoredKeyError(x.outer.Context(), err)
	}
	return "", admit.ErrNoKey
}

func (x *exchange) FingerprintValue() (string, error) {
	value, err := x.fingerprint(x.c)
	if !x.hasRoute && (err != nil || value == "") { // like the key function, it may rely on a route
		err = admit.ErrNoKey
	}
	if errors.Is(err, admit.ErrNoKey) { // the default fingerprint takes its place
		if err := restoreBody(x.c); err != nil {
			return "", err
		}
	}
	return value, err
}

// PassesDespite lets a request without a route pass if the fingerprint needs a body that cannot be
// buffered, such as a large upload. A programming error is still reported.
func (x *exchange) PassesDespite(err error) bool {
	if x.hasRoute {
		return false
	}

	var keyErr *admit.KeyError
	return errors.As(err, &keyErr) && keyErr.Reason != admit.Misuse
}

// bufferBody keeps the body readable for the default fingerprint.
func bufferBody(c *gin.Context) error {
	if err := restoreBody(c); err != nil {
		return err
	}
	return web.BufferBody(c.Request)
}
