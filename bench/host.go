package main

import (
	"fmt"
	"os"
	"testing"
)

// host implements as much of testing.TB as redistest needs to start servers outside a test.
type host struct {
	testing.TB
	cleanups []func()
	folders  []string
}

func (h *host) Helper()          {}
func (h *host) Name() string     { return "bench" }
func (h *host) Failed() bool     { return false }
func (h *host) Cleanup(f func()) { h.cleanups = append(h.cleanups, f) }

func (h *host) Logf(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

func (h *host) Skip(args ...any) { h.Fatal(args...) }

func (h *host) Fatal(args ...any) { h.Fatalf("%s", fmt.Sprint(args...)) }

func (h *host) Fatalf(format string, args ...any) {
	h.Logf(format, args...)
	h.close()
	os.Exit(1)
}

func (h *host) TempDir() string {
	dir, err := os.MkdirTemp("", "latchkit-bench-")
	if err != nil {
		h.Fatal(err)
	}
	h.folders = append(h.folders, dir)
	return dir
}

// close runs the cleanups in reverse order, and removes the folders.
func (h *host) close() {
	for i := len(h.cleanups) - 1; i >= 0; i-- {
		h.cleanups[i]()
	}
	h.cleanups = nil
	for _, dir := range h.folders {
		_ = os.RemoveAll(dir)
	}
}
