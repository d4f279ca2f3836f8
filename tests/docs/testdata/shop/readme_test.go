package shop

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// readmeBlocks are the first example in each language.
var readmeBlocks = map[string]func(r *gin.Engine, rdb redis.UniversalClient, auth, pay, refund gin.HandlerFunc){
	"English": func(r *gin.Engine, rdb redis.UniversalClient, auth, pay, refund gin.HandlerFunc) {
		//docs:block README.md idempotent :=
	},
	"Chinese": func(r *gin.Engine, rdb redis.UniversalClient, auth, pay, refund gin.HandlerFunc) {
		//docs:block README.zh-CN.md idempotent :=
	},
}

func TestREADME_ProtectsItsPayment(t *testing.T) {
	for name, setUp := range readmeBlocks {
		t.Run(name, func(t *testing.T) {
			r := gin.New()
			setUp(r, redisForOwnEngine(t), ginAuth, ginPay, ginPay)
			r.GET("/orders/:order", func(c *gin.Context) { c.Status(http.StatusOK) })

			client := serveWeb(t, r)
			client.wantAuthenticated()
			client.wantOrderLocked()
			get := duringWork(t, func() webResponse { return client.do(http.MethodGet, "/orders/42", "", "Idempotency-Key", "k") })
			client.pay("Idempotency-Key", "k")
			wantEqual(t, "a GET during the payment", get().status, http.StatusOK)
		})
	}
}

func TestREADME_ReplaysItsRefund(t *testing.T) {
	const refundPath = "/orders/42/refund"
	for name, setUp := range readmeBlocks {
		t.Run(name, func(t *testing.T) {
			r := gin.New()
			setUp(r, redisForOwnEngine(t), ginAuth, ginPay, ginPay)

			client := serveWeb(t, r)
			client.wantReplayedAt(refundPath)

			meanwhile := duringWork(t, func() [2]int {
				return [2]int{client.do(http.MethodPost, refundPath, "").status, client.do(http.MethodPost, refundPath, "", "User", "").status}
			})
			client.pay()
			wantEqual(t, "a user's and a stranger's refund during the payment", meanwhile(), [2]int{http.StatusConflict, http.StatusUnauthorized})
		})
	}
}

// The block is pasted above the service's other routes, whose client sends an Idempotency-Key with every POST.
func TestREADME_LeavesOtherRoutesAlone(t *testing.T) {
	for name, setUp := range readmeBlocks {
		t.Run(name, func(t *testing.T) {
			r, rdb := gin.New(), redisForOwnEngine(t)
			setUp(r, rdb, ginAuth, ginPay, ginPay)
			r.POST("/tokens", func(c *gin.Context) { c.String(http.StatusCreated, "an access token") })
			r.POST("/uploads", func(c *gin.Context) { c.Status(http.StatusCreated) })
			post := func(path, body string, header ...string) int { return send(t.Context(), r, path, body, header...).Code }

			wantEqual(t, "a token", post("/tokens", "", "User", "ada", "Idempotency-Key", "a"), http.StatusCreated)
			wantEqual(t, "a token before the sign-in", post("/tokens", "", "Idempotency-Key", "b"), http.StatusCreated)
			wantEqual(t, "an upload of 2 MiB", post("/uploads", strings.Repeat("x", 2<<20), "User", "ada", "Idempotency-Key", "c"), http.StatusCreated)

			keys, err := rdb.Keys(t.Context(), "*").Result()
			wantError(t, err, nil)
			wantEqual(t, "keys in Redis", strings.Join(keys, ", "), "")
		})
	}
}

// The service caches its orders in the same Redis, under names such as order:42.
func TestREADME_BesideACache(t *testing.T) {
	for name, setUp := range readmeBlocks {
		t.Run(name, func(t *testing.T) {
			ctx, server := t.Context(), redistest.Start(t)
			cache := server.Client()

			// Each instance runs the block, and its requests go to the engine that it has made the default.
			routers := [2]*gin.Engine{gin.New(), gin.New()}
			var engines pods
			for i, r := range routers {
				setUp(r, server.Client(), ginAuth, ginPay, ginPay)
				engines[i] = core.Default().(*core.Locks)
			}
			usePods(t, engines)
			pay := func(pod int, order string) int {
				return send(onPod(ctx, pod), routers[pod], "/orders/"+order+"/pay", "", "User", "ada").Code
			}

			countWork(0)
			wantError(t, cache.Set(ctx, "order:40", "unpaid", time.Hour).Err(), nil)
			wantEqual(t, "a payment beside a cached string", pay(0, "40"), http.StatusCreated)
			wantEqual(t, "the cached string", cache.Get(ctx, "order:40").Val(), "unpaid")

			wantError(t, cache.HSet(ctx, "order:41", "state", "unpaid").Err(), nil)
			wantEqual(t, "a payment beside a cached hash", pay(0, "41"), http.StatusCreated)
			wantEqual(t, "the cached hash", cache.HGet(ctx, "order:41", "state").Val(), "unpaid")

			second := duringWork(t, func() int {
				wantError(t, cache.Del(ctx, "order:42").Err(), nil)
				return pay(1, "42")
			})
			wantEqual(t, "a payment that clears the cache", pay(0, "42"), http.StatusCreated)
			wantEqual(t, "a payment on the other instance meanwhile", second(), http.StatusConflict)
		})
	}
}
