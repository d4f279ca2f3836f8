package core_test

import (
	"go/build"
	"path/filepath"
	"strings"
	"testing"
)

const module = "github.com/latchkit/latchkit/"

// The engine imports no framework, OpenTelemetry or breaker, and no backend imports the engine.
func TestImportsPointDown(t *testing.T) {
	stores, err := filepath.Glob("internal/*")
	if err != nil || len(stores) == 0 {
		t.Fatalf("the directories under internal are %q, %v, want at least one", stores, err)
	}
	allowed := map[string][]string{
		".":      {module + "core/driver", module + "core/internal/", module + "internal/errcause", module + "internal/jsonvalue", module + "internal/keptkey", module + "internal/plain", module + "internal/usercode", module + "internal/stack", "github.com/redis/go-redis/v9"},
		"driver": {module + "internal/plain"},
	}
	for _, store := range stores {
		if store != "internal/sim" { // which tests all of them together
			allowed[store] = []string{module + "core/driver", module + "core/internal/redisstore", module + "core/internal/schedule", module + "internal/errcause", module + "internal/stack", "github.com/redis/go-redis/v9"}
		}
	}

	// The lock protocol imports the transport, and no other backend does.
	allowed["internal/redisstore"] = []string{module + "core/driver", module + "core/internal/redisconn", "github.com/redis/go-redis/v9"}
	allowed["internal/redisconn"] = []string{module + "core/driver", module + "internal/errcause", module + "internal/usercode", "github.com/redis/go-redis/v9"}

	// RedLock writes to the user's logger, whose panic must not end the process.
	allowed["internal/redlock"] = append(allowed["internal/redlock"], module+"internal/usercode")

	for dir, paths := range allowed {
		pkg, err := build.ImportDir(dir, 0)
		if err != nil {
			t.Fatal(err)
		}
	imports:
		for _, path := range pkg.Imports {
			if host, _, _ := strings.Cut(path, "/"); !strings.Contains(host, ".") {
				continue // the standard library
			}
			for _, ok := range paths {
				if strings.HasPrefix(path, ok) {
					continue imports
				}
			}
			t.Errorf("%s imports %s, which is not on its list of allowed imports", dir, path)
		}
	}
}
