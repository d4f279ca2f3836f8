package echo5lock

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"reflect"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/httplock"
)

// httpError converts the refusal to an error for echo's error handlers. A custom handler finds an
// *echo.HTTPError in it and chooses the format. The default handler marshals it as JSON.
func httpError(c *echo.Context, refusal *httplock.Refusal) error {
	refusal.Advise(c.Response().Header())
	if refusal.Status == httplock.StatusClientGone {
		_ = c.NoContent(refusal.Status) // nobody reads it
	}
	return &refusalError{refusal, c.Response().Header()}
}

type refusalError struct {
	refusal *httplock.Refusal
	header  http.Header // of the response
}

func (e *refusalError) Error() string   { return e.refusal.Error() }
func (e *refusalError) StatusCode() int { return e.refusal.Status }

func (e *refusalError) Unwrap() error {
	return echo.NewHTTPError(e.refusal.Status, e.refusal.Title).Wrap(e.refusal)
}

// As lets echo's ProblemDetailsHTTPErrorHandler find the problem as an *echo.ProblemError. The type is
// matched by name, because the oldest supported echo does not have it.
func (e *refusalError) As(target any) bool {
	t := reflect.TypeOf(target).Elem()
	if t.Kind() != reflect.Pointer {
		return false
	}
	if t.Elem().Name() != "ProblemError" || t.Elem().PkgPath() != reflect.TypeFor[echo.Echo]().PkgPath() {
		return false
	}

	problem, err := e.refusal.MarshalJSON()
	return err == nil && json.Unmarshal(problem, target) == nil
}

// MarshalJSON returns the response body. It also sets the Content-Type, because only now is it
// known that the response is the problem and not a custom page.
func (e *refusalError) MarshalJSON() ([]byte, error) {
	e.header.Set(echo.HeaderContentType, "application/problem+json")
	return e.refusal.MarshalJSON()
}

// LogValue keeps echo's JSON logger from calling MarshalJSON.
func (e *refusalError) LogValue() slog.Value { return slog.StringValue(e.Error()) }
