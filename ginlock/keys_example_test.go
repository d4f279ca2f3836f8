package ginlock_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

// orderService puts a lock in front of a handler that prints its key. The returned function posts a
// request to it and prints the status.
func orderService(key ginlock.KeyFunc, opts ...ginlock.Option) (post func(path, body string)) {
	locks, err := core.New(core.Local())
	if err != nil {
		panic(err)
	}
	opts = append(opts, ginlock.WithLocker(locks), ginlock.WithAcquire(core.WithWait(time.Second)))

	r := gin.New()
	r.POST("/orders/:order", ginlock.By(key, opts...), func(c *gin.Context) {
		lease, _ := ginlock.Lease(c)
		fmt.Println("running under", lease.Key())
	})

	return func(path, body string) {
		w := httptest.NewRecorder()
		r.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, strings.NewReader(body)))
		fmt.Println(w.Code)
	}
}

func ExampleInt() {
	post := orderService(ginlock.Int(ginlock.Param("order")))
	post("/orders/042", "")
	post("/orders/latest", "")
	// Output:
	// running under order:42
	// 200
	// 400
}

func ExampleUUID() {
	post := orderService(ginlock.UUID(ginlock.Param("order")))
	post("/orders/F81D4FAE7DEC11D0A76500A0C91E6BF6", "")
	// Output:
	// running under order:f81d4fae-7dec-11d0-a765-00a0c91e6bf6
	// 200
}

func ExampleJSONHash() {
	user := ginlock.Named("user", func(*gin.Context) (string, error) { return "ada", nil }) // stands for the authenticated user
	post := orderService(ginlock.Join(user, ginlock.Param("order"), ginlock.JSONHash()))
	post("/orders/1", `{"a":null,"b":[1,"x"]}`)
	post("/orders/1", `{ "b": [1, "x"], "a": null }`)
	// Output:
	// running under user\:ada:order\:1:body\:8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5
	// 200
	// running under user\:ada:order\:1:body\:8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5
	// 200
}

func ExampleWithFingerprint() {
	user := ginlock.Named("user", func(*gin.Context) (string, error) { return "ada", nil }) // stands for the authenticated user
	post := orderService(ginlock.Join(user, ginlock.JSON("submission")),
		ginlock.WithReplay(24*time.Hour), ginlock.WithFingerprint(ginlock.JSONHash()))
	post("/orders/1", `{"submission":"8e03","amount":5}`)
	post("/orders/1", `{"amount":5,"submission":"8e03"}`) // a retry, which is replayed
	post("/orders/1", `{"submission":"8e03","amount":5000}`)
	// Output:
	// running under user\:ada:submission\:8e03
	// 200
	// 200
	// 422
}

// A webhook's event ID needs no user. Verify the sender's signature before the lock.
func ExampleWithoutFingerprint() {
	post := orderService(ginlock.JSON("event"), ginlock.WithReplay(72*time.Hour), ginlock.WithoutFingerprint())
	post("/orders/1", `{"event":"evt_1","attempt":1}`)
	post("/orders/1", `{"event":"evt_1","attempt":2}`) // a redelivery, which is replayed
	// Output:
	// running under event:evt_1
	// 200
	// 200
}
