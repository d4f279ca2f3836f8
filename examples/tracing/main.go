// Command tracing shows each request as one trace, from the HTTP server down to the Redis commands
// of its lock.
//
//	go run ./examples/tracing                          print the span trees
//	go run ./examples/tracing -otlp localhost:4317     send them to an OTLP receiver
//	go run ./examples/tracing -redis localhost:6379    use a real Redis
//
// A shop (gin) takes payments and calls one of two replicas of an order service (gRPC), which locks
// the order while it charges the card. A second payment for order 42 reaches the other replica and
// waits. Its lock.acquire span shows for how long, and links to the holder.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/latchkit/latchkit/examples/internal/demo"
)

var otlp = flag.String("otlp", "", "send the spans to this OTLP gRPC receiver, `host:port`, and print trace ids only")

func main() { demo.Main(run) }

func run(ctx context.Context, out io.Writer, redisAddr string) error {
	spans, err := newTelemetry(ctx, *otlp)
	if err != nil {
		return err
	}
	err = serve(ctx, out, spans, redisAddr)

	// After a signal ctx has ended, and the last spans would be dropped.
	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	return errors.Join(err, spans.finish(flushing, out))
}

// serve runs the shop and the order service for two payments. All spans have ended when it returns.
func serve(ctx context.Context, out io.Writer, spans *telemetry, redisAddr string) error {
	proceed := make(chan struct{})
	first, err := startOrders(redisAddr, spans.service("orders-1"), proceed)
	if err != nil {
		return err
	}
	defer first.stop()

	second, err := startOrders(redisAddr, spans.service("orders-2"), proceed)
	if err != nil {
		return err
	}
	defer second.stop()

	shop, stop, err := newShop(redisAddr, spans.service("shop"), first.addr, second.addr)
	if err != nil {
		return err
	}
	defer stop()

	server := httptest.NewServer(shop)
	defer server.Close()

	results := make(chan result, 2)
	err = overlapPayments(ctx, server.URL, first, second, results)
	close(proceed)
	if err != nil {
		return err
	}

	for range 2 {
		r := <-results
		if r.err != nil {
			return r.err
		}
		fmt.Fprintf(out, "POST /orders/42/pay   %s   trace %s\n", r.status, r.trace)
	}
	return nil
}

// overlapPayments starts two payments of one order. It returns when the first holds the lock and the
// second waits for it.
func overlapPayments(ctx context.Context, url string, first, second *orders, results chan result) error {
	pay := func() { results <- post(ctx, url+"/orders/42/pay") }

	go pay()
	select {
	case <-first.charging:
	case r := <-results:
		return fmt.Errorf("the first payment ended before it charged the card: %w", r.err)
	}

	go pay()
	for !second.hasWaiter(ctx, "42") {
		select {
		case <-time.After(5 * time.Millisecond):
		case r := <-results:
			return fmt.Errorf("a payment ended before the second one waited for the lock: %w", r.err)
		}
	}
	return nil
}

type result struct {
	status, trace string
	err           error
}

// post sends a new submission, which has an idempotency key of its own.
func post(ctx context.Context, url string) result {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return result{err: err}
	}
	request.Header.Set("Idempotency-Key", rand.Text())

	client := http.Client{Timeout: time.Minute}
	defer client.CloseIdleConnections()
	reply, err := client.Do(request)
	if err != nil {
		return result{err: err}
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err == nil && reply.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", reply.Status, body)
	}
	return result{status: reply.Status, trace: reply.Header.Get(traceHeader), err: err}
}
