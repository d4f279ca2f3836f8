package echolock_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// The key is what each of the accessors reads under the key's name.
func TestKeys_MatchWhatHandlersRead(t *testing.T) { adaptertest.RunReading(t, reading) }

func TestKeys_BoundStruct(t *testing.T) { adaptertest.RunBinding(t, reading) }

func FuzzReading(f *testing.F) { adaptertest.FuzzReading(f, reading) }

var reading = adaptertest.HTTP{Mount: mount, Accessors: accessors, Binders: binders}

type contextKey struct{}

// way reads from echo's context, which mount puts into the request's.
func accessor(name, with string, read func(c echo.Context) (string, error)) adaptertest.Accessor {
	return adaptertest.Accessor{Name: name, With: with, Read: func(r *http.Request) (string, error) {
		return read(r.Context().Value(contextKey{}).(echo.Context))
	}}
}

func withoutError(read func(c echo.Context) string) func(c echo.Context) (string, error) {
	return func(c echo.Context) (string, error) { return read(c), nil }
}

type tagged struct {
	Order string `query:"order" form:"order" json:"order" xml:"order" header:"order"`
}

// untagged is read by the field's own name in JSON and XML, which JSON knows in any letter case.
type untagged struct {
	Order string `query:"order" form:"order"`
}

var accessors = []adaptertest.Accessor{
	accessor("Param", "param", func(c echo.Context) (string, error) {
		if c.Request().URL.RawPath != "" { // echo leaves it to the handler to decode these
			return url.PathUnescape(c.Param("order"))
		}
		return c.Param("order"), nil
	}),
	accessor("QueryParam", "query", withoutError(func(c echo.Context) string { return c.QueryParam("order") })),
	accessor("QueryParamsBinder", "query", func(c echo.Context) (order string, err error) {
		order = "default"
		return order, echo.QueryParamsBinder(c).String("order", &order).BindError()
	}),
	accessor("FormValue", "query form", withoutError(func(c echo.Context) string { return c.FormValue("order") })),
	accessor("FormParams", "query form", func(c echo.Context) (string, error) {
		params, err := c.FormParams()
		return params.Get("order"), err
	}),
	accessor("Bind", "query form json", func(c echo.Context) (string, error) {
		var v tagged
		err := c.Bind(&v)
		return v.Order, err
	}),
	accessor("Bind with few tags", "query form json", func(c echo.Context) (string, error) {
		var v untagged
		err := c.Bind(&v)
		return v.Order, err
	}),
	accessor("json.Decoder", "json", func(c echo.Context) (string, error) {
		var v struct{ Order any }
		err := json.NewDecoder(c.Request().Body).Decode(&v)
		if v.Order == nil {
			return "", err
		}
		return fmt.Sprint(v.Order), err
	}),
	accessor("Cookie", "cookie", func(c echo.Context) (string, error) {
		cookie, err := c.Cookie("order")
		if err != nil {
			return "", err
		}
		return cookie.Value, nil
	}),
	accessor("Header.Get", "header", withoutError(func(c echo.Context) string { return c.Request().Header.Get("order") })),
}

var binders = []adaptertest.Binder{
	{Name: "Bind", IsAdvised: true, Bind: func(r *http.Request, to *adaptertest.Payment) error {
		return r.Context().Value(contextKey{}).(echo.Context).Bind(to)
	}},
}
