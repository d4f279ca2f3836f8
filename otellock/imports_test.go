package otellock

import (
	"go/build"
	"strings"
	"testing"
)

// Users choose their SDK, so the package imports only the API.
func TestNoSDKIsImported(t *testing.T) {
	pkg, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range pkg.Imports {
		if strings.Contains(path, "opentelemetry.io/otel/sdk") || strings.Contains(path, "/exporters/") {
			t.Errorf("imports %s", path)
		}
	}
}
