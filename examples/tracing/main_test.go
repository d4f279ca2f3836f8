package main

import (
	"bytes"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/examples/tracing/otlptest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

var paymentLine = regexp.MustCompile(`200 OK   trace ([0-9a-f]{32})`)

// The second payment waits for the first in its lock.acquire.
func TestRun_PrintsTrees(t *testing.T) {
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, "", run); err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + out.String())
	trees := strings.Split(out.String(), "\ntrace ")[1:]
	if payments := paymentLine.FindAllString(out.String(), -1); len(payments) != 2 || len(trees) != 2 {
		t.Fatalf("%d payments, %d trees", len(payments), len(trees))
	}
	for _, tree := range trees {
		// The shop's server span and lock, both ends of its gRPC call, and then the order's lock and the work.
		for _, line := range []string{
			`shop +POST /orders/:order/pay `, `shop +├─ lock.acquire .* idempotency, acquired`, `shop +├─ shop.Orders/Pay `,
			`orders-. +│  └─ shop.Orders/Pay `, `orders-. +│ +├─ lock.acquire .* order, acquired`, `orders-. +│ +│  .─ redis.pipeline set time`,
			`orders-. +│ +├─ charge the card`, `orders-. +│ +└─ lock.release .* order, of `, `shop +└─ lock.release .* idempotency, of `,
		} {
			if !regexp.MustCompile(line).MatchString(tree) {
				t.Errorf("no line like %q in\n%s", line, tree)
			}
		}
	}
	if regexp.MustCompile(`holder \d`).MatchString(trees[0]) || !regexp.MustCompile(`holder \d`).MatchString(trees[1]) {
		t.Error("only the second payment should have waited for a holder")
	}
	if strings.Contains(trees[0], "held up by") || !strings.Contains(trees[1], "held up by") {
		t.Error("only the second payment should link to a holder")
	}
}

func TestRun_OTLP(t *testing.T) {
	receiver := otlptest.Start(t)
	var out bytes.Buffer
	*otlp = receiver.Addr
	defer func() { *otlp = "" }()
	if err := demo.Run(t.Context(), &out, redistest.Start(t).Addr(), run); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(out.String(), "lock.acquire") {
		t.Error("the spans were printed as well")
	}
	traces := make(map[string]bool)
	for _, a := range paymentLine.FindAllStringSubmatch(out.String(), -1) {
		traces[a[1]] = true
	}
	acquires := receiver.Spans("lock.acquire")
	if len(acquires) != 4 || len(traces) != 2 {
		t.Fatalf("%d acquires, %d trace IDs were printed", len(acquires), len(traces))
	}
	var services []string
	for _, a := range acquires {
		services = append(services, a.Service)
		if !traces[hex.EncodeToString(a.TraceId)] {
			t.Errorf("an acquire of %s in another trace %x", a.Service, a.TraceId)
		}
	}
	if slices.Sort(services); !slices.Equal(services, []string{"orders-1", "orders-2", "shop", "shop"}) {
		t.Errorf("the acquires are from %v, want one from each replica and two from the shop", services)
	}
}
