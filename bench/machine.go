package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
)

// reportedModules maps the modules whose versions the figures depend on to their short names.
var reportedModules = map[string]string{
	"github.com/redis/go-redis/v9":     "go-redis",
	"github.com/bsm/redislock":         redislockName,
	"github.com/go-redsync/redsync/v4": redsyncName,
	"github.com/redis/rueidis":         rueidisName,
}

// describeMachine reports the hardware and the versions.
func describeMachine(rounds int) report {
	versions := []string{runtime.Version(), "Redis " + redisVersion()}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if name := reportedModules[module.Path]; name != "" {
				versions = append(versions, name+" "+strings.TrimPrefix(module.Version, "v"))
			}
		}
	}

	r := report{Tables: fmt.Sprintf("Machine: %s, %d CPUs, %s/%s. Rounds: %d.\nVersions: %s.\n\n",
		cpuModel(), runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, rounds, strings.Join(versions, ", "))}
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		r.Details = "Load before the run: " + string(load)
	}
	return r
}

func redisVersion() string {
	text, _ := exec.Command("redis-server", "--version").Output()
	for field := range strings.FieldsSeq(string(text)) {
		if version, ok := strings.CutPrefix(field, "v="); ok {
			return version
		}
	}
	return "of unknown version"
}

func cpuModel() string {
	text, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return "unknown CPU"
}
