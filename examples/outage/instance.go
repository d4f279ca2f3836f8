package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/sqllock"
)

// instance stands for one process of the shop. Instances share only Redis and the database.
type instance struct {
	rdb    *redis.Client
	locks  *core.Locks
	server *httptest.Server
}

func startInstance(redisAddr string, db *store) (*instance, error) {
	rdb := redis.NewClient(&redis.Options{Addr: redisAddr, DialerRetries: 1})
	withFallback := fallback.Wrap(core.Redis(rdb), fallback.WithMaxMemory(64<<20))
	locks, err := core.New(withFallback, core.WithPrefix("outage:lock:"))
	if err != nil {
		return nil, errors.Join(err, rdb.Close())
	}
	return &instance{rdb, locks, httptest.NewServer(newRouter(locks, db))}, nil
}

func (in *instance) stop() {
	in.server.Close()
	demo.Close(in.locks)
	_ = in.rdb.Close()
}

// breakerState takes a lock first, because a breaker opens only when calls fail. In a service, the
// first requests of an outage do that.
func (in *instance) breakerState(ctx context.Context) string {
	if lease, err := in.locks.Acquire(ctx, "traffic:"+rand.Text()); err == nil {
		_ = lease.Release(ctx)
	}

	if breakers := in.locks.Breakers(); len(breakers) > 0 {
		return breakers[0].State
	}
	return "closed"
}

func newRouter(locks *core.Locks, db *store) http.Handler {
	gin.SetMode(gin.ReleaseMode)
	r := gin.New()

	// Idempotency is outside and the order's lock inside, so that the handler finds the order's lease.
	r.Use(ginlock.Idempotency(currentUser, time.Hour, ginlock.WithLocker(locks)))
	orders := r.Group("/orders/:order", ginlock.ByParam("order", ginlock.WithLocker(locks)))

	orders.POST("/unfenced", handle(db.payUnfenced))
	orders.POST("/fence", handle(db.payWith(sqllock.Fence)))
	orders.POST("/fence-allow-degraded", handle(db.payWith(sqllock.FenceAllowDegraded)))
	return r
}

// currentUser stands for your authentication.
func currentUser(*gin.Context) (string, error) { return "user:7", nil }

func handle(pay payFunc) gin.HandlerFunc {
	return func(c *gin.Context) {
		switch receipt, err := pay(c.Request.Context(), c.Param("order")); {
		case err == nil:
			c.JSON(http.StatusCreated, gin.H{"receipt": receipt})
		case errors.Is(err, errAlreadyPaid):
			c.Status(http.StatusConflict)
		default:
			slog.Error("payment failed", "order", c.Param("order"), "error", err)
			c.Status(http.StatusInternalServerError)
			_ = c.Error(err) // the middleware responds with 503 if Fence has refused the lease
		}
	}
}
