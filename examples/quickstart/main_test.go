package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

const want = "order 42: 1 handled, 49 refused; other orders: 20 handled"

func TestOnEmbeddedRedis(t *testing.T) { expect(t, "") }

// Twice, since what the first run has paid would be refused for a minute.
func TestOnRealRedis(t *testing.T) {
	addr := redistest.Start(t).Addr()
	expect(t, addr)
	expect(t, addr)
}

func expect(t *testing.T, addr string) {
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, addr, run); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if last := lines[len(lines)-1]; last != want {
		t.Errorf("the last line is %q, want %q\n%s", last, want, out.String())
	}
}

// A payment that is under way when the program is to end is answered as usual, and then remembered.
func TestTheEndOfTheServer(t *testing.T) {
	rdb := redistest.Start(t).Client()
	*serve = "127.0.0.1:0"
	defer func() { *serve = "" }()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	said, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, out, rdb.Options().Addr)
		out.Close()
	}()
	var addr string
	if _, err := fmt.Fscanf(said, "Listening on %s", &addr); err != nil {
		t.Fatal(err)
	}
	go io.Copy(io.Discard, said)
	paid := make(chan answer, 1)
	go func() {
		a, err := post("http://" + strings.TrimSuffix(addr, ".") + "/orders/42/pay")
		if err != nil {
			t.Error(err)
		}
		paid <- a
	}()
	for deadline := time.Now().Add(10 * time.Second); rdb.Exists(t.Context(), "quickstart:order:42").Val() == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the payment does not begin")
		}
	}
	end()
	if a := <-paid; a.status != http.StatusOK {
		t.Errorf("%+v", a)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if keys := rdb.Keys(context.Background(), "quickstart:*order:42").Val(); len(keys) != 1 || keys[0] != "quickstart:POST /orders/:order/pay order:42" {
		t.Errorf("left in Redis: %q", keys)
	}
}
