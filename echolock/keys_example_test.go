package echolock_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
)

// orderService puts a lock in front of a handler that prints its key. The returned function posts a
// request to it and prints the status.
func orderService(key echolock.KeyFunc, opts ...echolock.Option) (post func(path, body string)) {
	locks, err := core.New(core.Local())
	if err != nil {
		panic(err)
	}
	opts = append(opts, echolock.WithLocker(locks), echolock.WithAcquire(core.WithWait(time.Second)))

	e := echo.New()
	e.POST("/orders/:order", func(c echo.Context) error {
		lease, _ := echolock.Lease(c)
		fmt.Println("running under", lease.Key())
		return c.NoContent(http.StatusOK)
	}, echolock.By(key, opts...))

	return func(path, body string) {
		w := httptest.NewRecorder()
		e.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, strings.NewReader(body)))
		fmt.Println(w.Code)
	}
}

func ExampleInt() {
	post := orderService(echolock.Int(echolock.Param("order")))
	post("/orders/042", "")
	post("/orders/latest", "")
	// Output:
	// running under order:42
	// 200
	// 400
}

func ExampleUUID() {
	post := orderService(echolock.UUID(echolock.Param("order")))
	post("/orders/F81D4FAE7DEC11D0A76500A0C91E6BF6", "")
	// Output:
	// running under order:f81d4fae-7dec-11d0-a765-00a0c91e6bf6
	// 200
}

func ExampleJSONHash() {
	post := orderService(echolock.JSONHash())
	post("/orders/1", `{"a":null,"b":[1,"x"]}`)
	post("/orders/1", `{ "b": [1, "x"], "a": null }`)
	// Output:
	// running under body:8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5
	// 200
	// running under body:8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5
	// 200
}

func ExampleWithFingerprint() {
	post := orderService(echolock.JSON("submission"),
		echolock.WithReplay(24*time.Hour), echolock.WithFingerprint(echolock.JSONHash()))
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
	post := orderService(echolock.JSON("event"), echolock.WithReplay(72*time.Hour), echolock.WithoutFingerprint())
	post("/orders/1", `{"event":"evt_1","attempt":1}`)
	post("/orders/1", `{"event":"evt_1","attempt":2}`) // a redelivery, which is replayed
	// Output:
	// running under event:evt_1
	// 200
	// 200
}
