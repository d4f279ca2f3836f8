package adaptertest

import (
	"os/exec"
	"strings"
	"testing"
)

// WantNoLinks checks that the package in the current directory links no package under one of the
// forbidden paths. A user of one framework must not get another in the binary.
func WantNoLinks(t *testing.T, forbidden ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, ".")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("cannot list packages: %v", err)
	}
	packages := strings.Split(strings.TrimSpace(string(out)), "\n")
	if len(packages) < 10 {
		t.Errorf("go list found only %q, want at least 10 packages", packages)
	}

	for _, line := range packages {
		importer, imports, _ := strings.Cut(line, " ")
		for path := range strings.FieldsSeq(imports) {
			if importer == Gin && path == "testing" {
				continue // from gin 1.13 on, every user of gin links it anyway
			}
			for _, prefix := range forbidden {
				if isUnder(path, prefix) && !isUnder(importer, prefix) {
					t.Errorf("the package links %s through %s, want nothing of %s", path, importer, prefix)
				}
			}
		}
	}
}

func isUnder(path, prefix string) bool { return path == prefix || strings.HasPrefix(path, prefix+"/") }

// The dependencies that an adapter must not bring in.
const (
	Gin           = "github.com/gin-gonic/gin"
	Echo          = "github.com/labstack/echo"
	Chi           = "github.com/go-chi/chi"
	GRPC          = "google.golang.org/grpc"
	Protobuf      = "google.golang.org/protobuf"
	OpenTelemetry = "go.opentelemetry.io"
	Breaker       = "github.com/sony/gobreaker"
	Miniredis     = "github.com/alicebob/miniredis"
)
