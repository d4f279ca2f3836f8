package ginlock_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// The key is what each of the accessors reads under the key's name.
func TestKeys_MatchWhatHandlersRead(t *testing.T) { adaptertest.RunReading(t, reading) }

func TestKeys_BoundStruct(t *testing.T) { adaptertest.RunBinding(t, reading) }

func FuzzReading(f *testing.F) { adaptertest.FuzzReading(f, reading) }

var reading = func() adaptertest.HTTP {
	h := onEngine(func(*gin.Engine) {})
	h.Accessors, h.Binders = accessors, binders
	return h
}()

type contextKey struct{}

// way reads from gin's context, which mount puts into the request's.
func accessor(name, with string, read func(c *gin.Context) (string, error)) adaptertest.Accessor {
	return adaptertest.Accessor{Name: name, With: with, Read: func(r *http.Request) (string, error) {
		return read(r.Context().Value(contextKey{}).(*gin.Context))
	}}
}

func withoutError(read func(c *gin.Context) string) func(c *gin.Context) (string, error) {
	return func(c *gin.Context) (string, error) { return read(c), nil }
}

type tagged struct {
	Order string `uri:"order" form:"order" json:"order" xml:"order" yaml:"order" toml:"order" header:"order"`
}

// untagged is read by the field's own name, which JSON knows in any letter case.
type untagged struct{ Order string }

type number struct {
	Order int64 `form:"order" json:"order"`
}

func bind[T any](with func(c *gin.Context, to any) error, order func(T) any) func(c *gin.Context) (string, error) {
	return func(c *gin.Context) (string, error) {
		var to T
		err := with(c, &to)
		return fmt.Sprint(order(to)), err
	}
}

var (
	ofTagged   = func(v tagged) any { return v.Order }
	ofUntagged = func(v untagged) any { return v.Order }
	ofNumber   = func(v number) any { return v.Order }
)

var accessors = []adaptertest.Accessor{
	accessor("Param", "param", withoutError(func(c *gin.Context) string { return c.Param("order") })),
	accessor("ShouldBindUri", "param", bind((*gin.Context).ShouldBindUri, ofTagged)),
	accessor("Query", "query", withoutError(func(c *gin.Context) string { return c.Query("order") })),
	accessor("DefaultQuery", "query", withoutError(func(c *gin.Context) string { return c.DefaultQuery("order", "default") })),
	accessor("ShouldBindQuery", "query", bind((*gin.Context).ShouldBindQuery, ofTagged)),
	accessor("PostForm", "form", withoutError(func(c *gin.Context) string { return c.PostForm("order") })),
	accessor("DefaultPostForm", "form", withoutError(func(c *gin.Context) string { return c.DefaultPostForm("order", "default") })),
	accessor("Request.FormValue", "query form", withoutError(func(c *gin.Context) string { return c.Request.FormValue("order") })),
	accessor("ShouldBind", "query form json", bind((*gin.Context).ShouldBind, ofTagged)),
	accessor("ShouldBind without tags", "query form json", bind((*gin.Context).ShouldBind, ofUntagged)),
	accessor("ShouldBind of a number", "query form json", func(c *gin.Context) (string, error) {
		found, err := bind((*gin.Context).ShouldBind, ofNumber)(c)
		if found == "0" {
			found = ""
		}
		return found, err
	}),
	accessor("ShouldBind of a map", "query form", bind((*gin.Context).ShouldBind, func(v map[string]string) any { return v["order"] })),
	accessor("ShouldBindJSON", "json", bind((*gin.Context).ShouldBindJSON, ofTagged)),
	accessor("ShouldBindBodyWithJSON", "json", bind((*gin.Context).ShouldBindBodyWithJSON, ofUntagged)),
	accessor("json.Decoder", "json", func(c *gin.Context) (string, error) {
		var v struct{ Order any }
		err := json.NewDecoder(c.Request.Body).Decode(&v)
		if v.Order == nil {
			return "", err
		}
		return fmt.Sprint(v.Order), err
	}),
	accessor("Cookie", "cookie", func(c *gin.Context) (string, error) { return c.Cookie("order") }),
	accessor("GetHeader", "header", withoutError(func(c *gin.Context) string { return c.GetHeader("order") })),
	accessor("ShouldBindHeader", "header", bind((*gin.Context).ShouldBindHeader, ofTagged)),
}

var binders = []adaptertest.Binder{
	{Name: "ShouldBindJSON", IsAdvised: true, Bind: func(r *http.Request, to *adaptertest.Payment) error {
		return r.Context().Value(contextKey{}).(*gin.Context).ShouldBindJSON(to)
	}},
	{Name: "ShouldBind", Bind: func(r *http.Request, to *adaptertest.Payment) error {
		return r.Context().Value(contextKey{}).(*gin.Context).ShouldBind(to)
	}},
}
