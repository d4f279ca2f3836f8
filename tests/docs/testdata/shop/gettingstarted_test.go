package shop

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestGettingStarted_PlainLock(t *testing.T) {
	startPodsOnRedis(t)
	for name, run := range map[string]func(ctx context.Context) error{
		"Do": func(ctx context.Context) error {
			//docs:block docs/getting-started.md core.Do(ctx
			return err
		},
		"Acquire": func(ctx context.Context) error {
			//docs:block docs/getting-started.md locks.Acquire(
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			held := duringWork(t, func() bool { cancel(); return isHeld(t, "order:42") })
			wantError(t, run(ctx), context.Canceled)
			wantEqual(t, "held during the work", held(), true)

			// The key would expire by itself after 30 s.
			lease, err := locks[1].Acquire(t.Context(), "order:42", core.WithWait(10*time.Second))
			wantError(t, err, nil)
			wantError(t, lease.Release(t.Context()), nil)
		})
	}
}

func TestGettingStarted_Wait(t *testing.T) {
	startPodsOnRedis(t)
	r, pay := gin.New(), ginPay
	//docs:block docs/getting-started.md ginlock.WithAcquire(
	client, runs := serveWeb(t, r), countWork(0)

	release := hold(t, "order:42")
	statuses := make(chan int, 1)
	go func() { statuses <- client.pay().status }()
	testwait.Until(t, "the payment to wait", func() bool { return len(locks[0].Waiting()) == 1 || len(statuses) == 1 })
	wantEqual(t, "runs while the order is held", runs.Load(), 0)
	release()
	wantEqual(t, "the payment that waited", <-statuses, http.StatusCreated)
}

func TestGettingStarted_Int(t *testing.T) {
	startPodsOnRedis(t)
	r, pay := gin.New(), ginPay
	//docs:block docs/getting-started.md ginlock.Int(
	client := serveWeb(t, r)
	client.wantOrderLocked()

	defer hold(t, "order:42")()
	wantEqual(t, "order 042", client.do(http.MethodPost, "/orders/042/pay", "").status, http.StatusConflict)
}

func TestGettingStarted_Reentrancy(t *testing.T) {
	startPodsOnRedis(t)
	r := gin.New()
	//docs:block docs/getting-started.md core.JoinKey("order"
	var key string
	work = func(ctx context.Context) error {
		lease, _ := core.FromContext(ctx)
		key = lease.Key()
		return nil
	}
	wantEqual(t, "the payment", send(t.Context(), r, payPath, "").Code, http.StatusCreated)
	wantEqual(t, "the inner lock's key", key, "order:42")
}
