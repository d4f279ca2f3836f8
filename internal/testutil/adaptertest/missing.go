package adaptertest

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// An adapter's description consists of functions. One that is missing is reported when a case calls
// it, and not before, because the tests of released nested modules lack the newer ones.

// missingEntry is the value of the panic that a call of a missing function causes.
type missingEntry string

func (entry missingEntry) Error() string {
	return fmt.Sprintf("adaptertest: %s is not set; add it to the adapter's adapter_test.go, "+
		"or for net/http to NetHTTPKeys or NetHTTPOptions in the suite's nethttp.go", string(entry))
}

// namingMissing returns a copy of description, one of this package's structs, in which each nil
// function panics with its own name.
func namingMissing[T any](description T) T {
	return reportingMissing(description, func(missingEntry) {})
}

// failingOnMissing is namingMissing for functions that a handler calls. It also fails the test,
// because the framework recovers from the panic.
func failingOnMissing[T any](t *testing.T, description T) T {
	return reportingMissing(description, func(entry missingEntry) { t.Error(entry) })
}

func reportingMissing[T any](description T, report func(missingEntry)) T {
	fillMissing(reflect.ValueOf(&description).Elem(), report)
	return description
}

func fillMissing(description reflect.Value, report func(missingEntry)) {
	typeName, _, _ := strings.Cut(description.Type().Name(), "[")
	for i := range description.NumField() {
		switch field := description.Field(i); {
		case field.Kind() == reflect.Struct:
			fillMissing(field, report)
		case field.Kind() == reflect.Func && field.IsNil():
			entry := missingEntry(typeName + "." + description.Type().Field(i).Name)
			if slices.Contains(optionalEntries, entry) {
				continue
			}
			field.Set(reflect.MakeFunc(field.Type(), func([]reflect.Value) []reflect.Value {
				report(entry)
				panic(entry)
			}))
		}
	}
}

// optionalEntries have a default, which nil selects.
var optionalEntries = []missingEntry{"Adapter.Locks", "Adapter.Lose"}

// failIfMissing is deferred. It turns the panic of a missing function into a failure of the test.
func failIfMissing(t *testing.T) {
	switch value := recover().(type) {
	case nil:
	case missingEntry:
		t.Fatal(value)
	default:
		panic(value)
	}
}

// mount calls h.Mount. A missing key function or option fails only this test.
func (h HTTP) mount(t *testing.T, routes ...Route) http.Handler {
	for _, route := range routes {
		if route.Level == AtGroup && !strings.HasPrefix(route.Path, "/g/") {
			t.Fatalf("the path of a route at AtGroup is %q, want one that begins with /g/", route.Path)
		}
	}

	defer failIfMissing(t)
	return namingMissing(h).Mount(t, routes...)
}

// namingMissing returns a chainMount whose steps fail t if they use a missing action.
func (mount chainMount) namingMissing(t *testing.T) chainMount {
	return func(chain []Link) http.Handler {
		defer failIfMissing(t)
		chain = slices.Clone(chain)
		for i, link := range chain {
			if link.Step != nil {
				chain[i].Step = func(a Actions) { link.Step(failingOnMissing(t, a)) }
			}
		}
		return mount(chain)
	}
}

// requireEntries fails the test if a list in the description is empty, so that no case would run.
func requireEntries[E any](t *testing.T, entry missingEntry, list []E) {
	t.Helper()
	if len(list) == 0 {
		t.Fatal(entry)
	}
}
