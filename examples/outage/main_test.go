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

func TestMain(m *testing.M) { leakcheck.Main(m) }

func TestRun_EmbeddedRedis(t *testing.T) { checkOutput(t, "") }

func TestRun_RealRedis(t *testing.T) { checkOutput(t, redistest.Start(t).Addr()) }

// somePaidTwice matches the route without a fence if it has paid some orders twice, but not all. On a
// busy machine, two clicks may miss each other.
var somePaidTwice = regexp.MustCompile(`(only the locks +10 +0 +)[1-9]\n`)

// checkOutput expects the output that the README shows.
func checkOutput(t *testing.T, redisAddr string) {
	t.Parallel()
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, redisAddr, run); err != nil {
		t.Fatal(err)
	}

	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	if got := somePaidTwice.ReplaceAllString(out.String(), "${1}10\n"); !strings.Contains(string(readme), "```\n"+got+"```") {
		t.Errorf("the output differs from the README's:\n%s", &out)
	}
}
