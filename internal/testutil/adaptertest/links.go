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
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").Output()
	if err != nil {
		t.Skipf("cannot list packages: %v", err)
	}
	linked := strings.Fields(string(out))
	if len(linked) < 10 {
		t.Errorf("go list found only %q, want at least 10 packages", linked)
	}
	for _, path := range linked {
		for _, prefix := range forbidden {
			if path == prefix || strings.HasPrefix(path, prefix+"/") {
				t.Errorf("the package links %s, want nothing of %s", path, prefix)
			}
		}
	}
}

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
