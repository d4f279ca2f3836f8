package otellock

import (
	"runtime/debug"
	"testing"
)

func TestModuleVersion(t *testing.T) {
	const pseudo = "v0.0.0-20261225201150-48eb7b77786d"
	service := debug.Module{Path: "example.com/shop", Version: "v3.0.0"}
	nested := &debug.Module{Path: modulePath + "/echo5lock", Version: "v0.9.0"}
	dependingOn := func(m debug.Module) debug.BuildInfo {
		return debug.BuildInfo{Main: service, Deps: []*debug.Module{nested, &m}}
	}

	for name, c := range map[string]struct {
		info debug.BuildInfo
		want string
	}{
		"dependency":  {dependingOn(debug.Module{Path: modulePath, Version: pseudo}), pseudo},
		"fork":        {dependingOn(debug.Module{Path: modulePath, Version: pseudo, Replace: &debug.Module{Version: "v0.2.1"}}), "v0.2.1"},
		"directory":   {dependingOn(debug.Module{Path: modulePath, Version: pseudo, Replace: &debug.Module{Path: "../latchkit"}}), "(devel)"},
		"main module": {debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: "v0.2.0"}}, "v0.2.0"},
		"absent":      {debug.BuildInfo{Main: service}, "(devel)"},
	} {
		if got := moduleVersion(&c.info); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
