package shop

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// The services in these tests let in a request that has the header User. Their payment calls work and
// responds with 201 and "paid".

const payPath = "/orders/42/pay"

func ginAuth(c *gin.Context) {
	if c.GetHeader("User") == "" {
		c.AbortWithStatus(http.StatusUnauthorized)
	}
	c.Set("userID", c.GetHeader("User"))
}

func ginPay(c *gin.Context) {
	if err := work(c.Request.Context()); err != nil {
		c.AbortWithStatus(http.StatusBadGateway)
		return
	}
	c.String(http.StatusCreated, "paid")
}

func httpAuth(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("User") == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

var httpPay = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	if err := work(r.Context()); err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	w.WriteHeader(http.StatusCreated)
	io.WriteString(w, "paid")
})

// startPodsOnRedis is for a block that expects an engine.
func startPodsOnRedis(t *testing.T) {
	t.Helper()
	startPods(t, core.Redis(redistest.Start(t).Client()))
}

// redisForOwnEngine is for a block that creates its engine, which is closed when the test ends.
func redisForOwnEngine(t *testing.T) redis.UniversalClient {
	t.Helper()
	rdb := redistest.Start(t).Client()
	closeDefaultEngine(t)
	return rdb
}

// closeDefaultEngine closes the engine of core.SetDefault when the test ends.
func closeDefaultEngine(t *testing.T) {
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if engine, ok := core.Default().(*core.Locks); ok {
			wantError(t, engine.Close(ctx), nil)
		}
		core.SetDefault(nil)
	})
}

// webClient sends requests to a service through a socket.
type webClient struct {
	t          *testing.T
	url        string
	keepsAlive bool
}

type webResponse struct {
	status int
	header http.Header
	body   string
}

func serveWeb(t *testing.T, h http.Handler) webClient {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return webClient{t: t, url: server.URL}
}

// do sends a request from the user ada, with a form unless body is empty. header alternates names and
// values. It may be called from any goroutine.
func (c webClient) do(method, path, body string, header ...string) webResponse {
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, method, c.url+path, strings.NewReader(body))
	if err != nil {
		c.t.Error(err)
		return webResponse{}
	}
	req.Close = !c.keepsAlive
	req.Header.Set("User", "ada")
	if body != "" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Error(err)
		return webResponse{}
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Error(err)
	}
	return webResponse{resp.StatusCode, resp.Header, string(text)}
}

func (c webClient) pay(header ...string) webResponse {
	return c.do(http.MethodPost, payPath, "", header...)
}

// duringWork makes the next call of work run meanwhile. The function that it returns waits for the result.
func duringWork[T any](t *testing.T, meanwhile func() T) (result func() T) {
	var started atomic.Bool
	results := make(chan T, 1)
	work = func(ctx context.Context) error {
		if !started.Swap(true) {
			results <- meanwhile()
		}
		return ctx.Err()
	}
	return func() T {
		t.Helper()
		if !started.Load() {
			t.Fatal("the handler has not run")
		}
		return <-results
	}
}

// wantOrderLocked checks that a payment excludes another of the same order, and nothing else. It
// returns the rejection.
func (c webClient) wantOrderLocked() webResponse {
	t := c.t
	t.Helper()
	second := duringWork(t, func() webResponse {
		wantEqual(t, "a payment of another order", c.do(http.MethodPost, "/orders/43/pay", "").status, http.StatusCreated)
		wantEqual(t, "a GET without a route", c.do(http.MethodGet, "/favicon.ico", "").status, http.StatusNotFound)
		return c.do(http.MethodPost, "/orders/4%32/pay", "")
	})
	wantEqual(t, "a payment without a body", c.pay().status, http.StatusCreated)
	rejection := second()
	wantEqual(t, "a concurrent payment", rejection.status, http.StatusConflict)
	wantEqual(t, "its Retry-After", rejection.header.Get("Retry-After"), "1")

	countWork(0, errWork)
	wantEqual(t, "a payment that fails", c.pay().status, http.StatusBadGateway)
	wantEqual(t, "a later payment with a form", c.do(http.MethodPost, payPath, "amount=5").status, http.StatusCreated)
	return rejection
}

// wantAuthenticated checks that an anonymous request is refused before it reaches the lock.
func (c webClient) wantAuthenticated() {
	c.t.Helper()
	anonymous := duringWork(c.t, func() webResponse { return c.pay("User", "") })
	wantEqual(c.t, "a user's payment", c.pay().status, http.StatusCreated)
	wantEqual(c.t, "an anonymous payment meanwhile", anonymous().status, http.StatusUnauthorized)
}

// wantReplayed checks that a user's retry gets the first response, and that nobody else does.
func (c webClient) wantReplayed() {
	c.t.Helper()
	c.wantReplayedAt(payPath)
}

func (c webClient) wantReplayedAt(path string) {
	t := c.t
	t.Helper()
	for key, form := range map[string]string{"no-body": "", "form": "amount=5"} {
		runs := countWork(0)
		c.do(http.MethodPost, path, form, "Idempotency-Key", key)
		retry := c.do(http.MethodPost, path, form, "Idempotency-Key", key)
		wantEqual(t, key+": the retry's status", retry.status, http.StatusCreated)
		wantEqual(t, key+": the retry's body", retry.body, "paid")
		wantEqual(t, key+": the retry is replayed", retry.header.Get("Idempotency-Replayed"), "true")
		wantEqual(t, key+": runs", runs.Load(), 1)

		c.do(http.MethodPost, path, form, "Idempotency-Key", key, "User", "bob")
		wantEqual(t, key+": runs after another user's payment", runs.Load(), 2)
	}
}
