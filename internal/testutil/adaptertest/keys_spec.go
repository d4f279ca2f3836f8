package adaptertest

import "net/http"

// Key is a key function, by its name.
type Key struct {
	From   string // "param", "query", "header", "cookie", "form", "json", "body", "named", "join", "custom"
	Name   string
	Of     []Key // of "named" and "join"
	Custom func(*http.Request) (string, error)
}

// Keys are the key functions of an adapter.
type Keys[K any] struct {
	Param, Query, Header, Cookie, Form, JSON func(name string) K
	BodyHash                                 func() K
	Named                                    func(name string, key K) K
	Join                                     func(keys ...K) K
	Custom                                   func(key func(*http.Request) (string, error)) K
}

// Make makes the adapter's key function for k.
func (ks Keys[K]) Make(k Key) K {
	parts := make([]K, len(k.Of))
	for i, part := range k.Of {
		parts[i] = ks.Make(part)
	}
	switch k.From {
	case "body":
		return ks.BodyHash()
	case "named":
		return ks.Named(k.Name, parts[0])
	case "join":
		return ks.Join(parts...)
	case "custom":
		return ks.Custom(k.Custom)
	default:
		return map[string]func(string) K{
			"param": ks.Param, "query": ks.Query, "header": ks.Header, "cookie": ks.Cookie, "form": ks.Form, "json": ks.JSON,
		}[k.From](k.Name)
	}
}
