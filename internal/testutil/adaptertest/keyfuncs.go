package adaptertest

import "net/http"

// Key describes a key function independently of the adapter.
type Key struct {
	From   string // "param", "query", "header", "cookie", "form", "json", "body", "jsonhash", "named", "join", "int", "uuid", "optional", "custom"
	Name   string
	Of     []Key // the arguments of "named", "join", "int", "uuid" and "optional"
	Custom func(*http.Request) (string, error)
}

// Keys are the key functions of an adapter. Every HTTP adapter must set all of them in its
// adapter_test.go.
type Keys[K any] struct {
	Param, Query, Header, Cookie, Form, JSON func(name string) K
	Int, UUID, Optional                      func(key K) K
	BodyHash, JSONHash                       func() K
	Named                                    func(name string, key K) K
	Join                                     func(keys ...K) K
	Custom                                   func(key func(*http.Request) (string, error)) K
}

// Make returns the adapter's key function for k.
func (ks Keys[K]) Make(k Key) K {
	ks = namingMissing(ks)
	parts := make([]K, len(k.Of))
	for i, part := range k.Of {
		parts[i] = ks.Make(part)
	}
	switch k.From {
	case "body":
		return ks.BodyHash()
	case "jsonhash":
		return ks.JSONHash()
	case "int":
		return ks.Int(parts[0])
	case "uuid":
		return ks.UUID(parts[0])
	case "optional":
		return ks.Optional(parts[0])
	case "named":
		return ks.Named(k.Name, parts[0])
	case "join":
		return ks.Join(parts...)
	case "custom":
		return ks.Custom(k.Custom)
	}

	byName, known := map[string]func(string) K{
		"param": ks.Param, "query": ks.Query, "header": ks.Header, "cookie": ks.Cookie, "form": ks.Form, "json": ks.JSON,
	}[k.From]
	if !known {
		panic("adaptertest: Keys.Make has no case for the key function " + k.From)
	}
	return byName(k.Name)
}

func byParam(name string) Key           { return Key{From: "param", Name: name} }
func named(name string, of Key) Key     { return Key{From: "named", Name: name, Of: []Key{of}} }
func join(of ...Key) Key                { return Key{From: "join", Of: of} }
func from(what string, name string) Key { return Key{From: what, Name: name} }

func custom(key string, err error) Key {
	return Key{From: "custom", Custom: func(*http.Request) (string, error) { return key, err }}
}
