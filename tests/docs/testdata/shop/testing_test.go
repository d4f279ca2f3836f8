package shop

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
)

// startMiniredis starts the pods on a miniredis whose clock does not run.
func startMiniredis(t *testing.T) *miniredis.Miniredis {
	server := miniredis.RunT(t)
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr()})
	t.Cleanup(func() { _ = rdb.Close() })
	startPods(t, core.Redis(rdb))
	return server
}

func TestMiniredis_Replay(t *testing.T) {
	startMiniredis(t)
	countWork(0)
	first, retry := postPayment(newRouter(locks[0], work), "click"), postPayment(newRouter(locks[1], work), "click")
	wantEqual(t, "status", retry.Code, http.StatusCreated)
	wantEqual(t, "body", retry.Body.String(), first.Body.String())
}

func TestMiniredis_FastForward(t *testing.T) {
	server := startMiniredis(t)
	lease, err := locks.Acquire(t.Context(), "order:42")
	wantError(t, err, nil)
	defer lease.Release(t.Context())

	server.FastForward(time.Minute)
	_, err = locks.Acquire(t.Context(), "order:42")
	wantError(t, err, core.ErrNotAcquired)
	hold(t, "order:42")()

	locktest.Lose(t, locks[0], "order:42")
	wantError(t, context.Cause(lease.Context()), core.ErrLost)
	wantError(t, core.Do(t.Context(), locks, "order:42", func(context.Context) error { return nil }), nil)
}

// Only a closed server is an outage, and a request that fails open has no lease.
func TestMiniredis_FailOpen(t *testing.T) {
	for name, test := range map[string]struct {
		fail func(*miniredis.Miniredis, *redis.Client)
		want string
	}{
		"no failure":    {func(*miniredis.Miniredis, *redis.Client) {}, "with a lease"},
		"closed server": {func(s *miniredis.Miniredis, _ *redis.Client) { s.Close() }, "without a lease"},
		"SetError":      {func(s *miniredis.Miniredis, _ *redis.Client) { s.SetError("down") }, "not at all"},
		"closed client": {func(_ *miniredis.Miniredis, c *redis.Client) { _ = c.Close() }, "not at all"},
	} {
		server := miniredis.RunT(t)
		rdb := redis.NewClient(&redis.Options{Addr: server.Addr(), DialerRetries: 1})
		engine, err := core.New(core.Redis(rdb))
		wantError(t, err, nil)

		ran, r := "not at all", gin.New()
		r.POST("/:order", ginlock.ByParam("order", ginlock.WithLocker(engine), ginlock.WithFailOpen()), func(c *gin.Context) {
			ran = "without a lease"
			if _, ok := core.FromContext(c.Request.Context()); ok {
				ran = "with a lease"
			}
		})
		test.fail(server, rdb)
		send(t.Context(), r, "/42", "")
		wantEqual(t, name+": the handler ran", ran, test.want)

		wantError(t, engine.Close(t.Context()), nil)
		_ = rdb.Close()
	}
}
