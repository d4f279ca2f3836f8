package echolock

import (
	"context"
	"maps"
	"net/http"
	"reflect"
	"sync"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// echo's Timeout middleware returns while the handler is still running, and echo then gives the
// pooled context to another request. A late response would go to that request's client, and the lock
// would take the handler for silent and let a retry run. So behind Timeout the handler gets a context
// of its own.

const echoPath = "github.com/labstack/echo"

// timeoutOf returns the context of the Timeout that may recycle c under its handler, or nil if there is
// none or c cannot be replaced. A service's own context type cannot, because its handlers assert it.
func timeoutOf(c echo.Context) context.Context {
	timeout := web.TimeoutWithin(echoPath, c.Response().Writer, c.Request())
	if timeout == nil || timeout.Err() != nil || !fieldOf(c, "store").IsValid() {
		return nil
	}
	return timeout
}

// withOwnContext calls handle with a copy of pooled. Unless the timeout has fired by then, outer
// middlewares find in pooled what the handler has stored in the copy.
func withOwnContext(timeout context.Context, pooled echo.Context, handle echo.HandlerFunc) error {
	response := pooled.Response()
	w := &pooledWriter{timeout: timeout, pooled: pooled, response: response, below: response.Writer}
	own := pooled.Echo().NewContext(pooled.Request(), w)
	w.own = own

	ownResponse := own.Response()
	ownResponse.Status, ownResponse.Size, ownResponse.Committed = response.Status, response.Size, response.Committed
	copyContext(own, pooled)

	defer func() {
		if timeout.Err() != nil {
			return
		}

		copyContext(pooled, own)
		if !response.Committed && !ownResponse.Committed {
			response.Status = ownResponse.Status
			forwardHooks(response, ownResponse)
		}
	}()
	return handle(own)
}

// forwardHooks runs the Before and After hooks of inner when the error handler or an outer middleware
// writes to outer. echo has no method to list hooks, so inner is written to as well, without effect.
func forwardHooks(outer, inner *echo.Response) {
	inner.Writer = headerOnlyWriter{outer}
	outer.Before(func() {
		inner.WriteHeader(outer.Status)
		outer.Status = inner.Status
	})
	outer.After(func() { _, _ = inner.Write(nil) })
}

// headerOnlyWriter discards everything but changes to the header.
type headerOnlyWriter struct{ http.ResponseWriter }

func (headerOnlyWriter) WriteHeader(int)             {}
func (headerOnlyWriter) Write(b []byte) (int, error) { return len(b), nil }

// copyContext copies everything but the request and the response.
func copyContext(to, from echo.Context) {
	to.SetPath(from.Path())
	to.SetParamNames(from.ParamNames()...)
	to.SetParamValues(from.ParamValues()...)
	to.SetHandler(from.Handler())
	to.SetLogger(from.Logger())

	// A middleware may have changed the parsed query. If there is none yet, it may still change the URL.
	if parsed := fieldOf(from, "query"); !parsed.IsValid() || !parsed.IsZero() {
		query := to.QueryParams()
		clear(query)
		maps.Copy(query, from.QueryParams())
	}

	for _, key := range storedKeys(from) {
		to.Set(key.String(), from.Get(key.String()))
	}
}

// storedKeys returns the keys of c.Get, which echo has no method to list. It takes the mutex of c,
// because other goroutines may call c.Set.
func storedKeys(c echo.Context) []reflect.Value {
	if field := fieldOf(c, "lock"); field.IsValid() && field.Type() == reflect.TypeFor[sync.RWMutex]() {
		mu := (*sync.RWMutex)(field.Addr().UnsafePointer())
		mu.RLock()
		defer mu.RUnlock()
	}
	return fieldOf(c, "store").MapKeys()
}

// fieldOf returns a private field of c, or the zero Value if c is not of echo's own type.
func fieldOf(c echo.Context, name string) reflect.Value {
	v := reflect.Indirect(reflect.ValueOf(c))
	if v.Kind() != reflect.Struct || v.Type().PkgPath() != echoPath+"/v4" {
		return reflect.Value{}
	}
	return v.FieldByName(name)
}

// pooledWriter writes to the response of a pooled context for as long as that is safe. It has no
// Unwrap, so an inner lock does not see the Timeout and keeps the context that it is given.
type pooledWriter struct {
	timeout     context.Context
	own, pooled echo.Context
	response    *echo.Response      // of pooled
	below       http.ResponseWriter // what response wrote to at first; it is not pooled
}

// current skips the pooled response once the timeout has fired. The writer below it discards the output.
func (w *pooledWriter) current() http.ResponseWriter {
	if w.timeout.Err() != nil {
		return w.below
	}
	return w.response
}

func (w *pooledWriter) WriteHeader(status int) {
	if w.timeout.Err() == nil {
		copyContext(w.pooled, w.own) // for the Before hooks of outer middlewares
	}
	w.current().WriteHeader(status)
}

func (w *pooledWriter) Header() http.Header         { return w.below.Header() }
func (w *pooledWriter) Write(b []byte) (int, error) { return w.current().Write(b) }
func (w *pooledWriter) FlushError() error           { return http.NewResponseController(w.below).Flush() }
