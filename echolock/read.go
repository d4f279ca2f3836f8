package echolock

import (
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"
)

// keyFuncs are the user's functions that read a request.
type keyFuncs struct {
	key         KeyFunc
	fingerprint KeyFunc // nil without WithFingerprint
}

func (x *exchange) Key() (string, error) { return x.key(x.c) }

func (x *exchange) FingerprintValue() (string, error) { return x.fingerprint(x.c) }

// IsBodyLimitError reports whether err comes from echo's BodyLimit middleware.
func (*exchange) IsBodyLimitError(err error) bool {
	var httpErr *echo.HTTPError
	return errors.As(err, &httpErr) && httpErr.Code == http.StatusRequestEntityTooLarge
}
