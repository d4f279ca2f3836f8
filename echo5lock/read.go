package echo5lock

// keyFuncs are the user's functions that read a request.
type keyFuncs struct {
	key         KeyFunc
	fingerprint KeyFunc // nil without WithFingerprint
}

func (x *exchange) Key() (string, error) { return x.key(x.c) }

func (x *exchange) FingerprintValue() (string, error) { return x.fingerprint(x.c) }
