package httplock_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
)

// orderService puts a lock in front of a handler that prints its key. The returned function posts a
// request to it and prints the status.
func orderService(key httplock.KeyFunc, opts ...httplock.Option) (post func(path, body string)) {
	locks, err := core.New(core.Local())
	if err != nil {
		panic(err)
	}
	opts = append(opts, httplock.WithLocker(locks), httplock.WithAcquire(core.WithWait(time.Second)))

	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}", httplock.By(key, opts...)(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		lease, _ := core.FromContext(r.Context())
		fmt.Println("running under", lease.Key())
	})))

	return func(path, body string) {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, strings.NewReader(body)))
		fmt.Println(w.Code)
	}
}

func ExampleInt() {
	post := orderService(httplock.Int(httplock.Param("order")))
	post("/orders/042", "")
	post("/orders/latest", "")
	// Output:
	// running under order:42
	// 200
	// 400
}

func ExampleUUID() {
	post := orderService(httplock.UUID(httplock.Param("order")))
	post("/orders/F81D4FAE7DEC11D0A76500A0C91E6BF6", "")
	// Output:
	// running under order:f81d4fae-7dec-11d0-a765-00a0c91e6bf6
	// 200
}

func ExampleJSONHash() {
	user := httplock.Named("user", func(*http.Request) (string, error) { return "ada", nil }) // stands for the authenticated user
	post := orderService(httplock.Join(user, httplock.Param("order"), httplock.JSONHash()))
	post("/orders/1", `{"a":null,"b":[1,"x"]}`)
	post("/orders/1", `{ "b": [1, "x"], "a": null }`)
	// Output:
	// running under user\:ada:order\:1:body\:8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5
	// 200
	// running under user\:ada:order\:1:body\:8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5
	// 200
}

func ExampleWithFingerprint() {
	user := httplock.Named("user", func(*http.Request) (string, error) { return "ada", nil }) // stands for the authenticated user
	post := orderService(httplock.Join(user, httplock.JSON("submission")),
		httplock.WithReplay(24*time.Hour), httplock.WithFingerprint(httplock.JSONHash()))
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
	post := orderService(httplock.JSON("event"), httplock.WithReplay(72*time.Hour), httplock.WithoutFingerprint())
	post("/orders/1", `{"event":"evt_1","attempt":1}`)
	post("/orders/1", `{"event":"evt_1","attempt":2}`) // a redelivery, which is replayed
	// Output:
	// running under event:evt_1
	// 200
	// 200
}

func ExampleSetBodyBudget() {
	// A service with 2 GiB of memory can let more uploads wait than the default of 64 MiB.
	httplock.SetBodyBudget(512 << 20)
	// Output:
}
