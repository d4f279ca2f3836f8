package rpc

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
)

// KeyFunc is the underlying type of the adapters' key functions.
type KeyFunc = func(ctx context.Context, req any) (string, error)

// Named returns a key function that gives the value of key another name.
func (f *Framework) Named(name string, key KeyFunc) KeyFunc {
	admit.RequireName("Named", name)
	return f.keyFunc(namedSource{name, f.sourceOf("Named", key)})
}

// Join returns a key function that combines keys.
func Join[K ~KeyFunc](f *Framework, keys []K) KeyFunc {
	admit.RequireKeys("Join", keys)

	parts, described := make([]source, len(keys)), make([]admit.Part, len(keys))
	for i, key := range keys {
		parts[i] = f.sourceOf("Join", key)
		described[i] = describePart(parts[i])
	}
	return f.keyFunc(&joinedSource{parts, admit.PlanJoin(described)})
}

// PerMethod returns a key function that selects one of keys by the name of the method.
func PerMethod[K ~KeyFunc](f *Framework, keys map[string]K) KeyFunc {
	if len(keys) == 0 {
		panic(f.Package + ": PerMethod: at least one method is required")
	}

	methods := make(perMethodSource, len(keys))
	for method, key := range keys {
		f.requireMethod("PerMethod", method)
		methods[method] = f.sourceOf("PerMethod", key)
	}
	return f.keyFunc(methods)
}

// Canonical returns a key function that rewrites the value of key in its canonical spelling.
func (f *Framework) Canonical(c admit.Canonical, key KeyFunc) KeyFunc {
	s := f.sourceOf(c.Name, key)
	if isJoin(s) {
		panic(fmt.Sprintf("%[1]s: %[2]s(Join(...)): apply %[2]s to the parts of the Join instead", f.Package, c.Name))
	}
	return f.keyFunc(canonicalSource{c, s})
}

// MetadataKey returns a key function that reads the call's metadata. function is the adapter's name
// for it: "Metadata" or "Header".
func (f *Framework) MetadataKey(function, name string) KeyFunc {
	lower := strings.ToLower(name)
	if lower == "" || strings.Trim(lower, "0123456789abcdefghijklmnopqrstuvwxyz-_.") != "" {
		panic(fmt.Sprintf(`%s: %s(%q): must consist of letters, digits, "-", "_" and "."`, f.Package, function, name))
	}

	label := fmt.Sprintf("%s %q", strings.ToLower(function), lower)
	return f.keyFunc(&metadataSource{name: lower, label: label, values: f.Metadata})
}

// sourceRequest is passed in place of a request to get the source of a function made by keyFunc.
type sourceRequest struct{ source source }

// keyFunc returns s as a KeyFunc. It must not be inlined: each caller would get its own copy of the
// closure's code, and sourceOf recognizes the closure by the address of that code.
//
//go:noinline
func (f *Framework) keyFunc(s source) KeyFunc {
	return func(ctx context.Context, req any) (string, error) {
		if r, ok := req.(*sourceRequest); ok {
			r.source = s
			return "", nil
		}
		key, _, err := s.read(ctx, FullMethod(f.Method(ctx)), req)
		return key, err
	}
}

var keyFuncCode = reflect.ValueOf(new(Framework).keyFunc(nil)).Pointer()

// sourceOf returns the source behind key. It never calls a user's own function to find out.
func (f *Framework) sourceOf(where string, key KeyFunc) source {
	admit.RequireFunc(f.Package+"."+where, key)
	if reflect.ValueOf(key).Pointer() != keyFuncCode {
		return customSource(key)
	}

	var r sourceRequest
	_, _ = key(context.Background(), &r) // Sets r.source and cannot fail.
	return r.source
}

// requireMethod panics unless method is a full method name. With a misspelled name the lock would
// never engage, and nobody would notice.
func (f *Framework) requireMethod(where, method string) {
	path, hasSlash := strings.CutPrefix(method, "/")
	service, name, _ := strings.Cut(path, "/")
	hasBothParts := service != "" && name != ""

	if !hasSlash || !hasBothParts || strings.Contains(name, "/") {
		panic(fmt.Sprintf(`%s: %s(%q): must be a full method name such as "/shop.Orders/Pay"`, f.Package, where, method))
	}
}
