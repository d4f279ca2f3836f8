package ginlock_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

func ExampleIdempotency() {
	orders := 0
	create := func(c *gin.Context) {
		orders++
		c.String(http.StatusOK, "order %d", orders)
	}
	r := gin.New()
	r.Use(ginlock.Idempotency(user, 24*time.Hour, ginlock.WithLocker(locks)))
	r.POST("/orders", create)

	send(r, newOrder("7a01", "2 lamps"))
	send(r, newOrder("7a01", "2 lamps")) // a retry after a lost response
	send(r, newOrder("", "2 lamps"))     // a client that sends no key
	// Output:
	// 200 order 1
	// 200 order 1
	// 200 order 2
}

func ExampleOptional() {
	r := gin.New()
	r.Use(ginlock.By(ginlock.Optional(ginlock.Query("coupon")), ginlock.WithLocker(locks)))
	r.POST("/orders", pay)

	defer hold("coupon:SPRING")()
	send(r, httptest.NewRequest(http.MethodPost, "/orders?coupon=SPRING", nil))
	send(r, httptest.NewRequest(http.MethodPost, "/orders", nil))
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 201
}

// During an outage requests run without the lock, duplicates included.
func ExampleWithFailOpen() {
	redisIsDown := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, core.ErrUnavailable
	})
	r := gin.New()
	r.Use(ginlock.Idempotency(user, 24*time.Hour, ginlock.WithLocker(redisIsDown), ginlock.WithFailOpen()))
	r.POST("/orders", pay)

	send(r, newOrder("7a02", "2 lamps"))
	// Output: 201
}

func ExampleWithReplayHeader() {
	r := gin.New()
	r.Use(ginlock.Idempotency(user, 24*time.Hour, ginlock.WithLocker(locks), ginlock.WithReplayHeader("X-Replayed")))
	r.POST("/orders", pay)

	for range 2 {
		w := httptest.NewRecorder()
		r.ServeHTTP(w, newOrder("7a03", "2 lamps"))
		fmt.Println(w.Code, w.Header().Values("X-Replayed"))
	}
	// Output:
	// 201 []
	// 201 [true]
}

// This API sends its failures with 200.
func ExampleMarkFailed() {
	inStock := false
	create := func(c *gin.Context) {
		if !inStock {
			ginlock.MarkFailed(c)
			c.String(http.StatusOK, `{"code":7}`)
			return
		}
		c.String(http.StatusOK, `{"code":0}`)
	}
	r := gin.New()
	r.Use(ginlock.Idempotency(user, 24*time.Hour, ginlock.WithLocker(locks)))
	r.POST("/orders", create)

	send(r, newOrder("7a04", "2 lamps"))
	inStock = true
	send(r, newOrder("7a04", "2 lamps"))
	// Output:
	// 200 {"code":7}
	// 200 {"code":0}
}

func ExampleMarkDone() {
	create := func(c *gin.Context) {
		// The order is committed here.
		ginlock.MarkDone(c)
		c.Status(http.StatusBadGateway) // its receipt could not be fetched
	}
	r := gin.New()
	r.Use(ginlock.Idempotency(user, 24*time.Hour, ginlock.WithLocker(locks)))
	r.POST("/orders", create)

	send(r, newOrder("7a05", "2 lamps"))
	send(r, newOrder("7a05", "2 lamps"))
	// Output:
	// 502
	// 409 The request was completed (X-Should-Retry: false)
}
