package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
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

// startService serves s on a Redis of its own.
func startService(t *testing.T, s service) []server {
	t.Helper()
	locks, err := newLocks(redistest.Start(t).Client())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { demo.Close(locks) })

	servers, stop, err := startServers(s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return servers
}

// With the lock first, the stranger would get the response for a busy order.
func TestService_AuthorizesBeforeTheLock(t *testing.T) {
	orders := newOrders()
	servers := startService(t, orders.service())

	results := make(chan string, len(servers))
	orders.reset(func(context.Context) {
		for _, s := range servers {
			results <- s.pay(t.Context(), "Bearer stranger", "42")
		}
	})
	if got := servers[0].pay(t.Context(), customer, "42"); got != servers[0].paid {
		t.Fatalf("the payment got %s, want %s", got, servers[0].paid)
	}

	for i, want := range []string{"403", "403", "PERMISSION_DENIED"} {
		if got := <-results; got != want {
			t.Errorf("a stranger got %s from %s, want %s", got, servers[i].name, want)
		}
	}
}

func TestService_PaysTheOrderThatItHasLocked(t *testing.T) {
	s := newOrders().service()
	s.payIfUnpaid = func(ctx context.Context, order string) error {
		if lease, _ := core.FromContext(ctx); lease.Key() != core.JoinKey("order", order) {
			t.Errorf("order %q is paid under the lock %q", order, lease.Key())
		}
		if _, hasDeadline := ctx.Deadline(); !hasDeadline {
			t.Error("the payment has no deadline")
		}
		return nil
	}

	for _, server := range startService(t, s) {
		for _, id := range []string{"42", "4%32", "%25342"} {
			if got := server.pay(t.Context(), customer, id); got != server.paid {
				t.Errorf("order %s got %s from %s, want %s", id, got, server.name, server.paid)
			}
		}
	}
}

// failures are the responses of the servers to a payment that fails.
var failures = []string{"500", "500", "INTERNAL"}

func TestService_FailedPaymentIsLogged(t *testing.T) {
	s := newOrders().service()
	s.payIfUnpaid = func(context.Context, string) error { return errors.New("no database") }

	for i, server := range startService(t, s) {
		log := logtest.Capture(t)
		if got := server.pay(t.Context(), customer, "42"); got != failures[i] || !strings.Contains(log.String(), "no database") {
			t.Errorf("%s responded %s and logged %q, want %s and the cause", server.name, got, log, failures[i])
		}
	}
}

func TestService_PanicFreesTheOrder(t *testing.T) {
	orders := newOrders()
	servers := startService(t, orders.service())

	for i, want := range failures {
		s := servers[i]
		orders.reset(func(context.Context) { panic("a bug in the payment") })
		if got := s.pay(t.Context(), customer, "42"); got != want {
			t.Errorf("a payment that panics got %s from %s, want %s", got, s.name, want)
		}
		if got := s.pay(t.Context(), customer, "42"); got != s.paid {
			t.Errorf("its retry got %s from %s, want %s", got, s.name, s.paid)
		}
	}
}
