package httplock_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// The key is what each of the accessors reads under the key's name.
func TestKeys_MatchWhatHandlersRead(t *testing.T) { adaptertest.RunReading(t, reading) }

func TestKeys_BoundStruct(t *testing.T) { adaptertest.RunBinding(t, reading) }

func FuzzReading(f *testing.F) { adaptertest.FuzzReading(f, reading) }

var reading = adaptertest.HTTP{Mount: mountServeMux, Accessors: accessors, Binders: binders}

func accessor(name, with string, read func(r *http.Request) string) adaptertest.Accessor {
	return adaptertest.Accessor{Name: name, With: with, Read: func(r *http.Request) (string, error) { return read(r), nil }}
}

var accessors = []adaptertest.Accessor{
	accessor("PathValue", "param", func(r *http.Request) string { return r.PathValue("order") }),
	accessor("URL.Query", "query", func(r *http.Request) string { return r.URL.Query().Get("order") }),
	accessor("FormValue", "query form", func(r *http.Request) string { return r.FormValue("order") }),
	accessor("PostFormValue", "form", func(r *http.Request) string { return r.PostFormValue("order") }),
	accessor("ParseForm", "query form", func(r *http.Request) string {
		_ = r.ParseForm()
		return r.Form.Get("order")
	}),
	accessor("ParseMultipartForm", "query form", func(r *http.Request) string {
		_ = r.ParseMultipartForm(1 << 20)
		return r.Form.Get("order")
	}),
	{Name: "json.Decoder", With: "json", Read: func(r *http.Request) (string, error) {
		return jsonOrder(json.NewDecoder(r.Body).Decode)
	}},
	{Name: "json.Unmarshal", With: "json", Read: func(r *http.Request) (string, error) {
		return jsonOrder(func(v any) error {
			data, err := io.ReadAll(r.Body)
			if err != nil {
				return err
			}
			return json.Unmarshal(data, v)
		})
	}},
	{Name: "Cookie", With: "cookie", Read: func(r *http.Request) (string, error) {
		cookie, err := r.Cookie("order")
		if err != nil {
			return "", err
		}
		return cookie.Value, nil
	}},
	accessor("Header.Get", "header", func(r *http.Request) string { return r.Header.Get("order") }),
}

func jsonOrder(decode func(any) error) (string, error) {
	var v struct{ Order any }
	err := decode(&v)
	if v.Order == nil {
		return "", err
	}
	return fmt.Sprint(v.Order), err
}

var binders = []adaptertest.Binder{
	{Name: "json.Decoder", IsAdvised: true, Bind: func(r *http.Request, to *adaptertest.Payment) error {
		return json.NewDecoder(r.Body).Decode(to)
	}},
}
