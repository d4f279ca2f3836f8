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

// The key is what the handler reads, in every way that fiber has for it.
func TestKeys_MatchWhatHandlersRead(t *testing.T) { adaptertest.RunReading(t, adapter(fiber.Config{})) }

func FuzzReading(f *testing.F) { adaptertest.FuzzReading(f, adapter(fiber.Config{})) }

func way(name, with string, read func(c fiber.Ctx) (string, error)) adaptertest.Way {
	return adaptertest.Way{Name: name, With: with, Read: func(r *http.Request) (string, error) {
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

var ways = []adaptertest.Way{
	way("Params", "param", func(c fiber.Ctx) (string, error) { return url.PathUnescape(c.Params("order")) }),
	way("Query", "query", func(c fiber.Ctx) (string, error) { return c.Query("order"), nil }),
	way("Queries", "query", func(c fiber.Ctx) (string, error) { return c.Queries()["order"], nil }),
	way("FormValue", "query form json", func(c fiber.Ctx) (string, error) { return c.FormValue("order"), nil }),
	way("Bind().Query", "query form json", bind[tagged]((*fiber.Bind).Query)),
	way("Bind().Form", "query form", bind[tagged]((*fiber.Bind).Form)),
	way("Bind().Body", "query form json", bind[tagged]((*fiber.Bind).Body)),
	way("Bind().Body without tags", "query form json", bind[untagged]((*fiber.Bind).Body)),
	way("Bind().JSON", "json", bind[tagged]((*fiber.Bind).JSON)),
	way("json.Unmarshal", "json", func(c fiber.Ctx) (string, error) {
		var v struct{ Order any }
		if err := json.Unmarshal(c.Body(), &v); err != nil || v.Order == nil {
			return "", err
		}
		return fmt.Sprint(v.Order), nil
	}),
	way("Cookies", "cookie", func(c fiber.Ctx) (string, error) { return c.Cookies("order"), nil }),
	way("Bind().Cookie", "cookie", bind[tagged]((*fiber.Bind).Cookie)),
	way("Get", "header", func(c fiber.Ctx) (string, error) { return c.Get("order"), nil }),
	way("Bind().Header", "header", bind[tagged]((*fiber.Bind).Header)),
}
