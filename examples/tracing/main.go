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
	return errors.Join(serve(out, spans, redisAddr), spans.finish(ctx, out))
}

// serve runs the shop and the order service for two payments. All spans have ended when it returns.
func serve(out io.Writer, spans *telemetry, redisAddr string) error {
	first, err := startOrders(redisAddr, spans.service("orders-1"))
	if err != nil {
		return err
	}
	defer first.stop()

	second, err := startOrders(redisAddr, spans.service("orders-2"))
	if err != nil {
		return err
	}
	defer second.stop()

	shop, stop, err := newShop(spans.service("shop"), first.addr, second.addr)
	if err != nil {
		return err
	}
	defer stop()

	server := httptest.NewServer(shop)
	defer server.Close()
	return payTwice(out, server.URL, first.charging)
}

// payTwice sends the second payment of the same order while the first is being charged.
func payTwice(out io.Writer, url string, charging <-chan struct{}) error {
	results := make(chan result, 2)
	pay := func() { results <- post(url + "/orders/42/pay") }
	go pay()
	select {
	case <-charging:
	case a := <-results:
		return fmt.Errorf("the first payment ended before it charged the card: %w", a.err)
	}

	go pay()
	for range 2 {
		a := <-results
		if a.err != nil {
			return a.err
		}
		fmt.Fprintf(out, "POST /orders/42/pay   %s   trace %s\n", a.status, a.trace)
	}
	return nil
}

type result struct {
	status, trace string
	err           error
}

func post(url string) result {
	client := http.Client{Timeout: time.Minute}
	defer client.CloseIdleConnections()
	reply, err := client.Post(url, "", nil)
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
