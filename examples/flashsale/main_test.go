package main

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"testing"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestMain(m *testing.M) {
	demo.Child(instance)
	leakcheck.Main(m)
}

// The embedded server compiles a script for every call, so on a starved machine requests time out.
func TestRun_EmbeddedRedis(t *testing.T) {
	redistest.RetryIfStarved(t, func(t testing.TB) { checkOutput(t, "") })
}

func TestRun_RealRedis(t *testing.T) { checkOutput(t, redistest.Start(t).Addr()) }

var oversoldUnderLock = regexp.MustCompile(`(?m)^per .*oversold`)

func checkOutput(t testing.TB, addr string) {
	var out bytes.Buffer
	small := plan{instances: 3, buyers: 30, purchases: 2, articles: 5, pieces: 4}
	err := demo.Run(t.Context(), &out, addr, func(ctx context.Context, out io.Writer, addr string) error { return run(ctx, out, addr, small) })
	if oversoldUnderLock.Match(out.Bytes()) {
		redistest.Strict(t).Errorf("oversold under a lock:\n%s", &out)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + out.String())
	for _, line := range []string{`none +\d+ of 20 +oversold by [1-9]`, `per shop +20 of 20 +exact`, `per SKU +20 of 20 +exact`} {
		if !regexp.MustCompile(`(?m)^` + line).Match(out.Bytes()) {
			t.Errorf("no line like %q", line)
		}
	}
	if bytes.ContainsRune(out.Bytes(), '\r') {
		t.Error("a bar was drawn without a terminal")
	}
}

func TestBar_RedrawsOncePerColumn(t *testing.T) {
	var out bytes.Buffer
	b := newBar(&out, "per SKU", 80)
	b.out = &out // as if it were a terminal
	for range 80 {
		b.step()
	}
	full := "\rper SKU    [" + string(bytes.Repeat([]byte("#"), columns)) + "] 80/80"
	if !bytes.HasSuffix(out.Bytes(), []byte(full)) || bytes.Count(out.Bytes(), []byte("\r")) != columns+1 {
		t.Errorf("the bar printed %q, want one redraw for each column, ending at 80/80", out.String())
	}
}
