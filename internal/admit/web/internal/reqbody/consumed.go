package reqbody

import (
	"bytes"
	"io"
	"net/http"
	"reflect"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
)

// A middleware that reads the body and does not put it back makes all requests look alike. With
// replay, a request for 5,000 would then get the stored response of a request for 5.

// ErrConsumed is the error for a body that was read, in whole or in part, and not put back.
var ErrConsumed = &admit.KeyError{
	Reason: admit.Misuse,
	Text: "the request body was already read by an outer middleware or a key function and not put back; " +
		"restore r.Body there (in gin, use ShouldBindBodyWith), or move the lock before that middleware",
}

var errFormBroken = admit.Invalid("the multipart form is incomplete, too large or does not match its boundary", ErrConsumed)

// Remainder returns what was left of a body for which [Bytes] has returned [ErrConsumed].
func Remainder(r *http.Request) []byte {
	if body := given(r); body != nil {
		return body.data
	}
	return nil
}

// explainConsumed returns the error for a request whose body is gone. That is the client's fault if
// an outer middleware has read the body in a failed attempt to parse it.
func explainConsumed(r *http.Request) error {
	// ParseMultipartForm sets PostForm first, and MultipartForm only if it succeeds.
	isMultipart := strings.ToLower(MediaType(r)) == "multipart/form-data"
	if isMultipart && r.PostForm != nil && r.MultipartForm == nil {
		return errFormBroken
	}
	return ErrConsumed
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
	return len(bytes.TrimSpace(data)) == 0 || eofFlag(body).IsValid()
}

// hasReportedEOF reports whether body is known to have been read to its end already.
//
// An empty body of unknown length is legitimate, and net/http has no API that tells it from a
// consumed one: every Read of either returns io.EOF. So this looks at the flag that its HTTP/1 and
// HTTP/2 bodies keep, and reports false if there is none. TestFingerprint_ConsumedBody in package
// web notices if a Go release renames the flag.
func hasReportedEOF(body io.Reader) bool {
	sawEOF := eofFlag(body)
	return sawEOF.IsValid() && sawEOF.Bool()
}

// eofFlag returns the sawEOF field of body if it is the body that net/http's server created, and
// otherwise the zero Value. It looks through net/http's own wrappers, which do not change the data.
func eofFlag(body io.Reader) reflect.Value {
	for v := reflect.Indirect(reflect.ValueOf(body)); isNetHTTPStruct(v); {
		if flag := v.FieldByName("sawEOF"); flag.Kind() == reflect.Bool {
			return flag
		}

		inner := v.FieldByName("r") // of MaxBytesReader
		if !inner.IsValid() {
			inner = v.FieldByName("readCloser") // of a request with "Expect: 100-continue"
		}
		if inner.Kind() != reflect.Interface {
			break
		}
		v = reflect.Indirect(inner.Elem())
	}
	return reflect.Value{}
}

func isNetHTTPStruct(v reflect.Value) bool {
	if v.Kind() != reflect.Struct {
		return false
	}
	pkg := v.Type().PkgPath()
	return pkg == "net/http" || pkg == "net/http/internal/http2"
}
