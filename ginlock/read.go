package ginlock

import "github.com/latchkit/latchkit/internal/admit/web"

// keyFuncs are the user's functions that read a request.
type keyFuncs struct {
	key         KeyFunc
	fingerprint KeyFunc // nil without WithFingerprint
}

func (x *exchange) Key() (string, error) {
	// The default fingerprint needs the body even if an outer middleware has bound it, or the key
	// function is about to.
	if x.Replay > 0 && x.Fingerprint == web.DefaultFingerprint {
		if err := restoreBody(x.c); err != nil {
			return "", err
		}
		if err := web.BufferBody(x.c.Request); err != nil {
			return "", err
		}
	}
	return x.key(x.c)
}

func (x *exchange) FingerprintValue() (string, error) { return x.fingerprint(x.c) }
