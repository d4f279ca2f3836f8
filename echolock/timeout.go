package echolock

import (
	"context"
	"maps"
	"net/http"
	"reflect"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// echo's Timeout middleware returns while the handler is still running, and echo then gives the
// pooled context to another request. A late response would go to that request's client, and the lock
// would take the handler for silent and let a retry run. So behind Timeout the handler gets a context
// of its own.

const echoPath = "github.com/labstack/echo"

// needsOwnContext reports whether c may be recycled under its handler, and can be replaced. A
// service's own context type cannot, because its handlers assert that type.
func needsOwnContext(c echo.Context) bool {
	ctx := c.Request().Context()
	if _, hasDeadline := ctx.Deadline(); !hasDeadline || ctx.Err() != nil {
		return false
	}
	return web.HasTimeoutWithin(echoPath, c.Response().Writer) && storeOf(c).IsValid()
}

// withOwnContext calls handle with a copy of pooled. Unless the request has ended by then, outer
// middlewares find in pooled what the handler has stored in the copy.
func withOwnContext(pooled echo.Context, handle echo.HandlerFunc) error {
	r, response := pooled.Request(), pooled.Response()
	own := pooled.Echo().NewContext(r, &pooledWriter{ctx: r.Context(), response: response, below: response.Writer})
	own.Response().Status, own.Response().Committed = response.Status, response.Committed
	own.Response().Size = response.Size
	copyContext(own, pooled)

	defer func() {
		if r.Context().Err() == nil {
			copyContext(pooled, own)
		}
	}()
	return handle(own)
}

// copyContext copies everything but the request and the response.
func copyContext(to, from echo.Context) {
	to.SetPath(from.Path())
	to.SetParamNames(from.ParamNames()...)
	to.SetParamValues(from.ParamValues()...)
	to.SetHandler(from.Handler())
	to.SetLogger(from.Logger())

	// A middleware may have changed the parsed query.
	query := to.QueryParams()
	clear(query)
	maps.Copy(query, from.QueryParams())

	for _, key := range storeOf(from).MapKeys() {
		to.Set(key.String(), from.Get(key.String()))
	}
}

// storeOf returns the map behind c.Get, whose keys echo has no method to list. It returns the zero
// Value if c is not of echo's own type.
func storeOf(c echo.Context) reflect.Value {
	v := reflect.Indirect(reflect.ValueOf(c))
	if v.Kind() != reflect.Struct || v.Type().PkgPath() != echoPath+"/v4" {
		return reflect.Value{}
	}
	return v.FieldByName("store")
}

// pooledWriter writes to the response of a pooled context for as long as that is safe. It has no
// Unwrap, so an inner lock does not see the Timeout and keeps the context that it is given.
type pooledWriter struct {
	ctx      context.Context // the request's
	response *echo.Response
	below    http.ResponseWriter // what response wrote to at first; it is not pooled
}

// current skips the pooled response once the request has ended. The writer below it discards the
// output if the Timeout has responded, and sends it if only an earlier deadline has passed.
func (w *pooledWriter) current() http.ResponseWriter {
	if w.ctx.Err() != nil {
		return w.below
	}
	return w.response
}

func (w *pooledWriter) Header() http.Header         { return w.below.Header() }
func (w *pooledWriter) WriteHeader(status int)      { w.current().WriteHeader(status) }
func (w *pooledWriter) Write(b []byte) (int, error) { return w.current().Write(b) }
func (w *pooledWriter) FlushError() error           { return http.NewResponseController(w.below).Flush() }
