package web

import (
	"bytes"
	"io"
	"reflect"

	"github.com/latchkit/latchkit/internal/admit"
)

// A middleware that reads the body and does not put it back makes all requests look alike. With
// replay, a request for 5,000 would then get the stored response of a request for 5.

var errBodyConsumed = &admit.KeyError{
	Reason: admit.Misuse,
	Text: "the request body was already read by an outer middleware or a key function and not put back; " +
		"restore r.Body there (in gin, use ShouldBindBodyWith), or move the lock before that middleware",
}

// isRemainder reports whether data, which is all that was read from body, is only what another
// reader has left of the announced length.
//
// A short body alone does not prove that, because middlewares that decompress or rewrite a body
// often leave ContentLength as it was.
func isRemainder(body io.Reader, data []byte, announced int64) bool {
	if int64(len(data)) >= announced {
		return false
	}
	return len(bytes.TrimSpace(data)) == 0 || serverBody(body).IsValid()
}

// hasReportedEOF reports whether body is known to have been read to its end already.
//
// An empty body of unknown length is legitimate, and net/http has no API that tells it from a
// consumed one. So this looks at the flag that its HTTP/1 and HTTP/2 bodies keep, and reports false
// if there is none. TestFingerprint_ConsumedBody notices if a Go release renames the flag.
func hasReportedEOF(body io.Reader) bool {
	fields := serverBody(body)
	if !fields.IsValid() {
		return false
	}
	sawEOF := fields.FieldByName("sawEOF")
	return sawEOF.Kind() == reflect.Bool && sawEOF.Bool()
}

// serverBody returns the struct behind body if net/http created it, and otherwise the zero Value.
func serverBody(body io.Reader) reflect.Value {
	v := reflect.Indirect(reflect.ValueOf(body))
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	if pkg := v.Type().PkgPath(); pkg != "net/http" && pkg != "net/http/internal/http2" {
		return reflect.Value{}
	}
	return v
}
