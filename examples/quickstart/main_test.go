package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

const want = "order 42: 1 handled, 49 refused; other orders: 20 handled"

var handledTwice = regexp.MustCompile(`order 42: ([2-9]|\d\d) handled`)

// The embedded server compiles a script for every call, so on a starved machine it cannot serve the
// burst before the requests time out.
func TestRun_EmbeddedRedis(t *testing.T) {
	redistest.RetryIfStarved(t, func(t testing.TB) { checkOutput(t, "", "") })
}

// The second run must not be rejected by the first one's cooldowns.
func TestRun_RealRedis(t *testing.T) {
	addr := redistest.Start(t).Addr()
	for range 2 {
		redistest.RetryIfStarved(t, func(t testing.TB) { checkOutput(t, addr, "") })
	}
}

func checkOutput(t testing.TB, redisAddr, dsn string) {
	var out bytes.Buffer
	err := start(t.Context(), &out, redisAddr, dsn)
	if handledTwice.Match(out.Bytes()) {
		redistest.Strict(t).Errorf("order 42 was paid more than once:\n%s", &out)
	}
	if err != nil {
		t.Fatal(err)
	}

	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if last := lines[len(lines)-1]; last != want {
		t.Errorf("the last line is %q, want %q\n%s", last, want, out.String())
	}
}

func TestService_ClientDisconnectsDuringThePayment(t *testing.T) {
	redistest.RetryIfStarved(t, testClientDisconnects)
}

func testClientDisconnects(t testing.TB) {
	locks, err := core.New(core.Redis(redistest.Start(t).Client()))
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close(t.Context())
	core.SetDefault(locks)
	defer core.SetDefault(nil)

	first, second := httptest.NewServer(service()), httptest.NewServer(service())
	defer first.Close()
	defer second.Close()
	charges.Store(0)

	conn, err := net.Dial("tcp", first.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(conn, "POST /orders/42/pay HTTP/1.1\r\nHost: shop\r\n\r\n")
	testwait.Until(t, "the provider to charge", func() bool { return charges.Load() == 1 })
	conn.Close()
	first.Close() // waits for the handler, so that the retry does not merely find the order busy

	retry, err := post(second.URL + "/orders/42/pay")
	if err != nil {
		t.Fatal(err)
	}
	if retry.status != http.StatusConflict || !strings.Contains(retry.body, "#hdr-Completed") {
		t.Errorf("the retry got %+v, want 409 as completed", retry)
	}
	if n := charges.Load(); n != 1 {
		redistest.Strict(t).Errorf("the provider charged %d times, want once", n)
	}
}

// A payment that is running at shutdown gets its response, and its cooldown is stored.
func TestRun_GracefulShutdown(t *testing.T) { redistest.RetryIfStarved(t, testGracefulShutdown) }

func testGracefulShutdown(t testing.TB) {
	rdb := redistest.Start(t).Client()
	*serve = "127.0.0.1:0"
	defer func() { *serve = "" }()
	ctx, end := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait() // or the service could reset the default engine during a repetition
	defer end()
	printed, out := io.Pipe()
	defer printed.Close()
	ended := make(chan error, 1)
	running.Go(func() {
		ended <- runOnRedis(ctx, out, rdb.Options().Addr)
		out.Close()
	})
	var addr string
	if _, err := fmt.Fscanf(printed, "Listening on %s", &addr); err != nil {
		t.Fatal(err)
	}
	go io.Copy(io.Discard, printed)
	paid := make(chan reply, 1)
	go func() {
		a, err := post("http://" + strings.TrimSuffix(addr, ".") + "/orders/42/pay")
		if err != nil {
			t.Error(err)
		}
		paid <- a
	}()

	// The cooldown key exists from the start of the payment and outlasts it, so polling cannot miss it.
	const cooldownKey = "quickstart:lock:POST /orders/:order/pay order:42"
	testwait.Until(t, "the payment to start", func() bool { return rdb.Exists(t.Context(), cooldownKey).Val() == 1 })
	end()
	if a := <-paid; a.status != http.StatusOK {
		t.Errorf("the payment during the shutdown got %+v, want 200", a)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if keys := rdb.Keys(context.Background(), "quickstart:*order:42").Val(); len(keys) != 1 || keys[0] != cooldownKey {
		t.Errorf("left in Redis: %q", keys)
	}
}
