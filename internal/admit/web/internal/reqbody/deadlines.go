package reqbody

import (
	"net/http"
	"reflect"
	"time"
)

// MaxWrappers ends a search through writers that wrap each other, as echo's Response does with a
// Writer that embeds it.
const MaxWrappers = 100

type (
	readDeadliner  interface{ SetReadDeadline(time.Time) error }
	writeDeadliner interface{ SetWriteDeadline(time.Time) error }
)

// FindConnection returns the writer in w that sets the connection's read deadline, or nil. Call it
// before anything that can block, because a pooled writer may serve another request afterwards.
func FindConnection(w http.ResponseWriter) http.ResponseWriter {
	return findWriter[readDeadliner](w, false)
}

// findWriter returns the outermost writer in w that implements I, or nil. It follows Unwrap, and with
// followsField also [embeddedWriter].
func findWriter[I any](w http.ResponseWriter, followsField bool) http.ResponseWriter {
	for range MaxWrappers {
		switch wrapper := w.(type) {
		case I, nil:
			return w
		case interface{ Unwrap() http.ResponseWriter }:
			w = wrapper.Unwrap()
		default:
			if !followsField {
				return nil
			}
			w, _ = embeddedWriter(w)
		}
	}
	return nil
}

// embeddedWriter returns the exported embedded field ResponseWriter of w. gin's gzip and most status
// loggers have that field, and no Unwrap.
func embeddedWriter(w http.ResponseWriter) (inner http.ResponseWriter, ok bool) {
	wrapper := reflect.Indirect(reflect.ValueOf(w))
	if wrapper.Kind() != reflect.Struct {
		return nil, false
	}
	field, ok := wrapper.Type().FieldByName("ResponseWriter")
	if !ok || !field.Anonymous {
		return nil, false
	}

	value, err := wrapper.FieldByIndexErr(field.Index)
	if err != nil || !value.CanInterface() {
		return nil, false
	}
	return reflect.TypeAssert[http.ResponseWriter](value)
}
