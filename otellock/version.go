package otellock

import "runtime/debug"

const modulePath = "github.com/latchkit/latchkit"

// ScopeName is the instrumentation scope of every span and metric of this package. The version of
// the scope is that of the latchkit module in the program's build information.
const ScopeName = modulePath + "/otellock"

// Version is a fixed string that does not follow the module's version.
//
// Deprecated: Use [debug.ReadBuildInfo], from which the instrumentation scope takes its version.
const Version = "0.1.0"

// develVersion is what the go command reports for a module that is built from a directory.
const develVersion = "(devel)"

// scopeVersion returns the version of latchkit that the program was built with.
func scopeVersion() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return develVersion
	}
	return moduleVersion(info)
}

func moduleVersion(info *debug.BuildInfo) string {
	for _, module := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if module.Path != modulePath {
			continue
		}

		if module.Replace != nil {
			module = module.Replace
		}
		if module.Version != "" {
			return module.Version
		}
	}
	return develVersion
}
