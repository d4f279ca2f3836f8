package main

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// prefix is that of the engines in docs/production.md.
const prefix = "shop:lock:"

// startLocks sets the default engine, on a Redis of its own.
func startLocks(t *testing.T) *redistest.Server {
	t.Helper()
	redis := redistest.Start(t)
	locks, err := newLocks(redis.Client(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { demo.Close(locks) })
	return redis
}

// startService serves s on a Redis of its own.
func startService(t *testing.T, s service) []server {
	t.Helper()
	startLocks(t)
	return serve(t, s)
}

// serve serves s with the default engine.
func serve(t *testing.T, s service) []server {
	t.Helper()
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

func TestService_FailedPaymentIsLogged(t *testing.T) {
	s := newOrders().service()
	s.payIfUnpaid = func(context.Context, string) error { return errors.New("no database") }

	failures := []string{"500", "500", "UNKNOWN"}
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

	for i, want := range []string{"500", "500", "INTERNAL"} {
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

func TestService_ClientLeavesDuringTheCharge(t *testing.T) {
	orders := newOrders()
	s := orders.service()

	// Authorization is outside the lock, so its context ends when the server sees the client leave.
	var connection atomic.Pointer[context.Context]
	s.mayPay = func(ctx context.Context, _, _ string) bool {
		connection.CompareAndSwap(nil, &ctx)
		return true
	}

	for _, server := range startService(t, s) {
		t.Run(server.name, func(t *testing.T) {
			first, leave := context.WithCancel(t.Context())
			defer leave()

			var isChargedAgain atomic.Bool
			connection.Store(nil)
			orders.reset(func(context.Context) {
				orders.reset(func(context.Context) { isChargedAgain.Store(true) })
				leave()
				<-(*connection.Load()).Done()

				if got := server.pay(t.Context(), customer, "42"); got != server.busy {
					t.Errorf("a retry during the charge got %s, want %s", got, server.busy)
				}
			})
			server.pay(first, customer, "42")

			testwait.Until(t, "a retry that succeeds", func() bool { return server.pay(t.Context(), customer, "42") == server.paid })
			if isChargedAgain.Load() {
				t.Error("the retry charged the card again")
			}
		})
	}
}

func TestService_JobWithTheSamePrefixExcludesPayments(t *testing.T) {
	jobLocks, err := core.New(core.Redis(startLocks(t).Client()), core.WithPrefix(prefix))
	if err != nil {
		t.Fatal(err)
	}
	defer demo.Close(jobLocks)

	job, err := jobLocks.Acquire(t.Context(), "order:42")
	if err != nil {
		t.Fatal(err)
	}
	defer job.Release(t.Context())

	for _, server := range serve(t, newOrders().service()) {
		if got := server.pay(t.Context(), customer, "42"); got != server.busy {
			t.Errorf("a payment beside the job got %s from %s, want %s", got, server.name, server.busy)
		}
	}
}
