package main

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// instance is the service's router behind HTTP/2, on a fake clock. It needs synctest.
type instance struct {
	t      *testing.T
	server *http.Server
	locks  *core.Locks
	client *http.Client
}

func startOverHTTP2(t *testing.T, backend core.Backend, pay payFunc) instance {
	t.Helper()
	locks, err := core.New(backend, lockOptions...)
	if err != nil {
		t.Fatal(err)
	}

	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	pipes := adaptertest.NewPipeListener()
	server := &http.Server{Handler: newRouter(locks, pay), Protocols: &protocols}
	go func() { _ = server.Serve(pipes) }()
	t.Cleanup(func() {
		_ = server.Close()
		_ = closeLocks(locks)
	})
	return instance{t, server, locks, &http.Client{Transport: &http.Transport{Protocols: &protocols, DialContext: pipes.DialContext}}}
}

// pay returns the status of a payment of order 42, or 0 if the client has given up after timeout.
func (i instance) pay(timeout time.Duration) (status int) {
	i.t.Helper()
	ctx, cancel := context.WithTimeout(i.t.Context(), timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://shop/orders/42/payments", strings.NewReader(`{"cents": 1}`))
	if err != nil {
		i.t.Fatal(err)
	}
	request.Header.Set("Idempotency-Key", "a")

	response, err := i.client.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

// Over HTTP/2, the server's Shutdown does not wait for a handler whose client has left.
func TestShutDown_WaitsForAHandlerWithoutAClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		pay := func(ctx context.Context, _, _ int64) (payment, error) {
			runs++
			time.Sleep(8 * time.Second)
			return payment{}, ctx.Err()
		}

		backend := core.Local()
		old := startOverHTTP2(t, backend, pay)
		if status := old.pay(time.Second); status != 0 {
			t.Fatalf("the payment got %d, want its client to give up", status)
		}
		if err := shutDown(old.server, old.locks, 20*time.Second); err != nil {
			t.Errorf("shutdown: %v", err)
		}

		status := startOverHTTP2(t, backend, pay).pay(time.Minute)
		if status != http.StatusCreated || runs != 1 {
			t.Errorf("the retry got %d, and the payment ran %d times; want 201 and once", status, runs)
		}
	})
}

// The payment waits as it does for a row that another transaction has locked.
func TestHandlePayment_BlockedPaymentEnds(t *testing.T) {
	log := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		service := startOverHTTP2(t, core.Local(), func(ctx context.Context, _, _ int64) (payment, error) {
			<-ctx.Done()
			return payment{}, ctx.Err()
		})

		began := time.Now()
		status := service.pay(45 * time.Second)
		if took := time.Since(began); status != http.StatusInternalServerError || took != 10*time.Second {
			t.Errorf("the payment got %d after %v, want 500 after 10s", status, took)
		}

		synctest.Wait()
		if held := service.locks.Leases(); len(held) > 0 {
			t.Errorf("the service holds %v, want no lock", held)
		}
		if want := `msg="payment failed" order=42 error="context deadline exceeded"`; !strings.Contains(log.String(), want) {
			t.Errorf("the log has %q, want %q", log, want)
		}
	})
}
