package reqbody

import (
	"io"
	"net/http"
)

// bodyScope replaces r.Body while a middleware reads the key. It carries the middleware's size limit
// to the key functions, which get only the request.
type bodyScope struct {
	io.ReadCloser
	limit      int64
	connection http.ResponseWriter // see FindConnection; nil outside a middleware
}

// defaultScope applies when a program calls a key function itself.
var defaultScope = &bodyScope{limit: DefaultLimit}

// EnterScope makes limit the size limit of the body of r, and applies the minimum read rate to
// connection while the body is buffered. That lasts until r.Body is replaced or wrapped. The
// caller must call [LeaveScope] before the handler runs.
func EnterScope(connection http.ResponseWriter, r *http.Request, limit int64) {
	if r.Body != nil {
		r.Body = &bodyScope{ReadCloser: *bodySlot(r), limit: limit, connection: connection}
	}
}

// LeaveScope undoes [EnterScope]. Outside a scope it does nothing.
func LeaveScope(r *http.Request) { r.Body = *bodySlot(r) }

func scopeOf(r *http.Request) *bodyScope {
	if scope, ok := r.Body.(*bodyScope); ok {
		return scope
	}
	return defaultScope
}

// bodySlot returns the variable that holds the actual body of r.
func bodySlot(r *http.Request) *io.ReadCloser {
	if scope, ok := r.Body.(*bodyScope); ok {
		return &scope.ReadCloser
	}
	return &r.Body
}
