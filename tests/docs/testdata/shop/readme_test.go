package shop

import (
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"
)

func TestREADME_ProtectsItsPayment(t *testing.T) {
	for name, setUp := range map[string]func(r *gin.Engine, rdb redis.UniversalClient, auth, pay gin.HandlerFunc){
		"English": func(r *gin.Engine, rdb redis.UniversalClient, auth, pay gin.HandlerFunc) {
			//docs:block README.md r.Use(auth
		},
		"Chinese": func(r *gin.Engine, rdb redis.UniversalClient, auth, pay gin.HandlerFunc) {
			//docs:block README.zh-CN.md r.Use(auth
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := gin.New()
			setUp(r, redisForOwnEngine(t), ginAuth, ginPay)
			r.GET("/orders/:order", func(c *gin.Context) { c.Status(http.StatusOK) })

			client := serveWeb(t, r)
			client.wantAuthenticated()
			client.wantOrderLocked()
			client.wantReplayed()
			get := duringWork(t, func() webResponse { return client.do(http.MethodGet, "/orders/42", "", "Idempotency-Key", "k") })
			client.pay("Idempotency-Key", "k")
			wantEqual(t, "a GET during the payment", get().status, http.StatusOK)
		})
	}
}
