package main

import (
	"bytes"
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

var (
	holds   = regexp.MustCompile(`Orders holds order 42 with fencing token (\d+)`)
	charges = regexp.MustCompile(`Billing charges order 42 with fencing token (\d+)`)
)

func checkOutput(t *testing.T, addr string) {
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, addr, run); err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + out.String())

	without, with, _ := strings.Cut(out.String(), "With owner tokens")
	if charges.MatchString(without) || !strings.Contains(without, "Billing rejects the call of Orders: Aborted") {
		t.Error("Billing ran without an owner token")
	}
	if !strings.Contains(without, "payment: Internal") {
		t.Error("Orders did not replace Billing's rejection with Internal")
	}

	held, charged := holds.FindStringSubmatch(with), charges.FindAllStringSubmatch(with, -1)
	if held == nil || len(charged) != 1 || charged[0][1] != held[1] || !strings.Contains(with, "payment: order 42 is paid") {
		t.Error("Billing did not share the lock of Orders")
	}
	if n := strings.Count(out.String(), "another client calls Billing: Aborted"); n != 2 {
		t.Errorf("the other client was rejected %d times, want 2", n)
	}
}
