package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestRun_EmbeddedRedis(t *testing.T) { checkOutput(t, "") }

func TestRun_RealRedis(t *testing.T) { checkOutput(t, redistest.Start(t).Addr()) }

func checkOutput(t *testing.T, addr string) {
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, addr, run); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.HasSuffix(text, "\n15 deliveries, 5 bookings, balance 50\n") ||
		strings.Count(text, "503") != 1 || strings.Count(text, " 200 ") != 14 || !strings.Contains(text, "forged: 401") {
		t.Error(text)
	}
}
