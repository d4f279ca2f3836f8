package fiberlock_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
)

// orderService puts a lock in front of a handler that prints its key. The returned function posts a
// request to it and prints the status.
func orderService(key fiberlock.KeyFunc, opts ...fiberlock.Option) (post func(path, body string)) {
	locks, err := core.New(core.Local())
	if err != nil {
		panic(err)
	}
	opts = append(opts, fiberlock.WithLocker(locks), fiberlock.WithAcquire(core.WithWait(time.Second)))

	app := fiber.New()
	app.Post("/orders/:order", fiberlock.By(key, opts...), func(c fiber.Ctx) error {
		lease, _ := fiberlock.Lease(c)
		fmt.Println("running under", lease.Key())
		return nil
	})

	return func(path, body string) {
		response, err := app.Test(httptest.NewRequest(http.MethodPost, path, strings.NewReader(body)), fiber.TestConfig{Timeout: time.Minute})
		if err != nil {
			panic(err)
		}
		_ = response.Body.Close()
		fmt.Println(response.StatusCode)
	}
}

func ExampleInt() {
	post := orderService(fiberlock.Int(fiberlock.Param("order")))
	post("/orders/042", "")
	post("/orders/latest", "")
	// Output:
	// running under order:42
	// 200
	// 400
}

func ExampleUUID() {
	post := orderService(fiberlock.UUID(fiberlock.Param("order")))
	post("/orders/F81D4FAE7DEC11D0A76500A0C91E6BF6", "")
	// Output:
	// running under order:f81d4fae-7dec-11d0-a765-00a0c91e6bf6
	// 200
}

func ExampleJSONHash() {
	post := orderService(fiberlock.JSONHash())
	post("/orders/1", `{"a":null,"b":[1,"x"]}`)
	post("/orders/1", `{ "b": [1, "x"], "a": null }`)
	// Output:
	// running under body:8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5
	// 200
	// running under body:8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5
	// 200
}

func ExampleWithFingerprint() {
	post := orderService(fiberlock.JSON("submission"),
		fiberlock.WithReplay(24*time.Hour), fiberlock.WithFingerprint(fiberlock.JSONHash()))
	post("/orders/1", `{"submission":"8e03","amount":5}`)
	post("/orders/1", `{"amount":5,"submission":"8e03"}`) // a retry, which is replayed
	post("/orders/1", `{"submission":"8e03","amount":5000}`)
	// Output:
	// running under submission:8e03
	// 200
	// 200
	// 422
}

func ExampleWithoutFingerprint() {
	post := orderService(fiberlock.JSON("event"), fiberlock.WithReplay(72*time.Hour), fiberlock.WithoutFingerprint())
	post("/orders/1", `{"event":"evt_1","attempt":1}`)
	post("/orders/1", `{"event":"evt_1","attempt":2}`) // a redelivery, which is replayed
	// Output:
	// running under event:evt_1
	// 200
	// 200
}
