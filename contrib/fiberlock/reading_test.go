package fiberlock_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// The key is what each of the accessors reads under the key's name.
func TestKeys_MatchWhatHandlersRead(t *testing.T) { adaptertest.RunReading(t, adapter(fiber.Config{})) }

func TestKeys_BoundStruct(t *testing.T) { adaptertest.RunBinding(t, adapter(fiber.Config{})) }

func FuzzReading(f *testing.F) { adaptertest.FuzzReading(f, adapter(fiber.Config{})) }

func accessor(name, with string, read func(c fiber.Ctx) (string, error)) adaptertest.Accessor {
	return adaptertest.Accessor{Name: name, With: with, Read: func(r *http.Request) (string, error) {
		value, err := read(r.Context().Value(fiberCtxKey{}).(fiber.Ctx))
		return strings.Clone(value), err
	}}
}

type tagged struct {
	Order string `query:"order" form:"order" json:"order" xml:"order" header:"order" cookie:"order"`
}

type untagged struct{ Order string }

func bind[T tagged | untagged](from func(*fiber.Bind, any) error) func(fiber.Ctx) (string, error) {
	return func(c fiber.Ctx) (string, error) {
		var to T
		err := from(c.Bind(), &to)
		return untagged(to).Order, err
	}
}

var accessors = []adaptertest.Accessor{
	accessor("Params", "param", func(c fiber.Ctx) (string, error) { return url.PathUnescape(c.Params("order")) }),
	accessor("Query", "query", func(c fiber.Ctx) (string, error) { return c.Query("order"), nil }),
	accessor("Queries", "query", func(c fiber.Ctx) (string, error) { return c.Queries()["order"], nil }),
	accessor("FormValue", "query form json", func(c fiber.Ctx) (string, error) { return c.FormValue("order"), nil }),
	accessor("Bind().Query", "query form json", bind[tagged]((*fiber.Bind).Query)),
	accessor("Bind().Form", "query form", bind[tagged]((*fiber.Bind).Form)),
	accessor("Bind().Body", "query form json", bind[tagged]((*fiber.Bind).Body)),
	accessor("Bind().Body without tags", "query form json", bind[untagged]((*fiber.Bind).Body)),
	accessor("Bind().JSON", "json", bind[tagged]((*fiber.Bind).JSON)),
	accessor("json.Unmarshal", "json", func(c fiber.Ctx) (string, error) {
		var v struct{ Order any }
		if err := json.Unmarshal(c.Body(), &v); err != nil || v.Order == nil {
			return "", err
		}
		return fmt.Sprint(v.Order), nil
	}),
	accessor("Cookies", "cookie", func(c fiber.Ctx) (string, error) { return c.Cookies("order"), nil }),
	accessor("Bind().Cookie", "cookie", bind[tagged]((*fiber.Bind).Cookie)),
	accessor("Get", "header", func(c fiber.Ctx) (string, error) { return c.Get("order"), nil }),
	accessor("Bind().Header", "header", bind[tagged]((*fiber.Bind).Header)),
}

var binders = []adaptertest.Binder{
	{Name: "Bind().JSON", IsAdvised: true, Bind: func(r *http.Request, to *adaptertest.Payment) error {
		return r.Context().Value(fiberCtxKey{}).(fiber.Ctx).Bind().JSON(to)
	}},
	{Name: "Bind().Body", Bind: func(r *http.Request, to *adaptertest.Payment) error {
		return r.Context().Value(fiberCtxKey{}).(fiber.Ctx).Bind().Body(to)
	}},
}
