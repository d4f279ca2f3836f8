// Command worker locks an order in a request, and releases it in a worker process. The job is
// delivered three times and runs once.
//
//	go run ./examples/worker                        with an embedded Redis
//	go run ./examples/worker -redis localhost:6379  with a real server
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
)

func main() {
	demo.Child(runWorker)
	demo.Main(run)
}

func run(ctx context.Context, out io.Writer, redisAddr string) error {
	prefix := fmt.Sprintf("worker-%d:", time.Now().UnixNano())
	message, err := requestShipment(ctx, out, redisAddr, prefix)
	if err != nil {
		return err
	}

	shipments := 0
	for _, workers := range [][]string{{"worker1", "worker2"}, {"worker3"}} {
		fmt.Fprintf(out, "\nthe queue delivers the job to %s\n", strings.Join(workers, " and "))
		results, err := deliver(len(workers), redisAddr, prefix, message)
		if err != nil {
			return err
		}
		for i, result := range results {
			fmt.Fprintln(out, workers[i], result)
			shipments += strings.Count(result, shipped)
		}
	}

	if shipments != 1 {
		return fmt.Errorf("the order was shipped %d times", shipments)
	}
	fmt.Fprintln(out, "\n3 deliveries, 1 shipment")
	return nil
}

// requestShipment starts the shop, sends it the same request twice, and shuts it down. It returns the
// message that the shop has enqueued.
func requestShipment(ctx context.Context, out io.Writer, redisAddr, prefix string) (message string, err error) {
	rdb := redis.NewClient(&redis.Options{Addr: redisAddr, DialerRetries: 1})
	defer rdb.Close()
	locks, err := core.New(core.Redis(rdb), core.WithPrefix(prefix+"lock:"))
	if err != nil {
		return "", err
	}
	defer demo.Close(locks)

	shop := newShop(locks, func(_ context.Context, body []byte) error {
		message = string(body)
		return nil
	})
	for _, want := range []int{http.StatusAccepted, http.StatusConflict} {
		response := httptest.NewRecorder()
		shop.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders/42/ship", nil))
		fmt.Fprintln(out, "POST /orders/42/ship:", response.Code, http.StatusText(response.Code))
		if response.Code != want {
			return "", fmt.Errorf("want status %d: %s", want, response.Body)
		}
	}

	fmt.Fprintln(out, "the shop shuts down, and the order stays locked")
	return message, nil
}

// deliver starts n workers at once with the same arguments, and returns what each has printed.
func deliver(n int, args ...string) (results []string, err error) {
	var workers []*demo.Process
	for range n {
		worker, err := demo.Start(args...)
		if err != nil {
			return nil, err // the other workers exit with this process
		}
		workers = append(workers, worker)
	}

	for _, worker := range workers {
		result, readErr := worker.Line()
		results, err = append(results, result), errors.Join(err, readErr, worker.Stop())
	}
	return results, err
}
