package echolock

import (
	"reflect"
	"sync"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/httplock"
)

// httpError converts the refusal to echo's error type. Custom error handlers expect a string as the
// message and choose the format. The default handler writes any message as JSON and keeps an
// existing Content-Type, so it gets the problem itself.
func httpError(c echo.Context, refusal *httplock.Refusal) *echo.HTTPError {
	err := &echo.HTTPError{Code: refusal.Status, Message: refusal.Title, Internal: refusal}
	refusal.Advise(c.Response().Header())
	switch {
	case refusal.Status == httplock.StatusClientGone:
		_ = c.NoContent(refusal.Status) // nobody reads it
	case usesDefaultHandler(c.Echo()):
		c.Response().Header().Set(echo.HeaderContentType, "application/problem+json")
		err.Message = refusal
	}
	return err
}

func usesDefaultHandler(e *echo.Echo) bool {
	return sameCode(e.HTTPErrorHandler, defaultHandler())
}

// defaultHandler returns the error handler of a new instance. All instances share its code.
var defaultHandler = sync.OnceValue(func() echo.HTTPErrorHandler { return echo.New().HTTPErrorHandler })

// sameCode reports whether two functions have the same code, which is the only way to compare them.
func sameCode(a, b any) bool {
	return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
}
