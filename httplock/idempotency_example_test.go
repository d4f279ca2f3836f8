package httplock_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
)

func ExampleIdempotency() {
	orders := 0
	create := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		orders++
		fmt.Fprint(w, "order ", orders)
	})
	service := httplock.Idempotency(user, 24*time.Hour, httplock.WithLocker(locks))(create)

	send(service, newOrder("7a01", "2 lamps"))
	send(service, newOrder("7a01", "2 lamps")) // a retry after a lost response
	send(service, newOrder("", "2 lamps"))     // a client that sends no key
	// Output:
	// 200 order 1
	// 200 order 1
	// 200 order 2
}

func ExampleOptional() {
	service := httplock.By(httplock.Optional(httplock.Query("coupon")), httplock.WithLocker(locks))(pay)

	defer hold("coupon:SPRING")()
	send(service, httptest.NewRequest(http.MethodPost, "/orders?coupon=SPRING", nil))
	send(service, httptest.NewRequest(http.MethodPost, "/orders", nil))
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 201
}

// During an outage requests run without the lock, duplicates included.
func ExampleWithFailOpen() {
	redisIsDown := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, core.ErrUnavailable
	})
	service := httplock.Idempotency(user, 24*time.Hour, httplock.WithLocker(redisIsDown), httplock.WithFailOpen())(pay)

	send(service, newOrder("7a02", "2 lamps"))
	// Output: 201
}

func ExampleWithReplayHeader() {
	service := httplock.Idempotency(user, 24*time.Hour, httplock.WithLocker(locks), httplock.WithReplayHeader("X-Replayed"))(pay)

	for range 2 {
		w := httptest.NewRecorder()
		service.ServeHTTP(w, newOrder("7a03", "2 lamps"))
		fmt.Println(w.Code, w.Header().Values("X-Replayed"))
	}
	// Output:
	// 201 []
	// 201 [true]
}

// This API sends its failures with 200.
func ExampleMarkFailed() {
	inStock := false
	create := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !inStock {
			httplock.MarkFailed(r.Context())
			fmt.Fprint(w, `{"code":7}`)
			return
		}
		fmt.Fprint(w, `{"code":0}`)
	})
	service := httplock.Idempotency(user, 24*time.Hour, httplock.WithLocker(locks))(create)

	send(service, newOrder("7a04", "2 lamps"))
	inStock = true
	send(service, newOrder("7a04", "2 lamps"))
	// Output:
	// 200 {"code":7}
	// 200 {"code":0}
}

func ExampleMarkDone() {
	create := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The order is committed here.
		httplock.MarkDone(r.Context())
		w.WriteHeader(http.StatusBadGateway) // its receipt could not be fetched
	})
	service := httplock.Idempotency(user, 24*time.Hour, httplock.WithLocker(locks))(create)

	send(service, newOrder("7a05", "2 lamps"))
	send(service, newOrder("7a05", "2 lamps"))
	// Output:
	// 502
	// 409 The request was completed (X-Should-Retry: false)
}
