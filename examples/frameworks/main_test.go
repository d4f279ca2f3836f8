package main

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// The service uses the default engine and the global provider, so no test is parallel.
func TestMain(m *testing.M) { leakcheck.Main(m) }

func TestRun_EmbeddedRedis(t *testing.T) { checkOutput(t, "") }

// The server keeps running, and has nothing that would reject the second run.
func TestRun_RealRedis(t *testing.T) {
	addr := redistest.Start(t).Addr()
	checkOutput(t, addr)
	checkOutput(t, addr)
}

// varying matches what differs between runs: ids, durations, and the padding before them.
var varying = regexp.MustCompile(`[0-9a-f]{16,}|(, \w+| +) [\d.]+[µm]?s\b| +\n`)

func withoutVarying(text string) string {
	return varying.ReplaceAllStringFunc(text, func(match string) string {
		if strings.HasSuffix(match, "\n") {
			return "\n"
		}
		return ""
	})
}

// checkOutput expects the output that the README shows.
func checkOutput(t *testing.T, redisAddr string) {
	t.Helper()
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, redisAddr, run); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}

	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(withoutVarying(string(readme)), "```\n"+withoutVarying(out.String())+"```") {
		t.Errorf("the output differs from the README's:\n%s", &out)
	}
}

// A fallback would take the wrong address for an outage, and the program would seem to work.
func TestRun_NoRedisAtTheAddress(t *testing.T) {
	server := redistest.Start(t)
	server.Stop()

	var out bytes.Buffer
	if err := run(t.Context(), &out, server.Addr()); err == nil || !strings.Contains(err.Error(), server.Addr()) {
		t.Errorf("got the error %v, want one that names %s", err, server.Addr())
	}
}
