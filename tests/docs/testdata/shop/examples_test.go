package shop

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

func TestFlashsale_Routes(t *testing.T) {
	withPods(t, func(t *testing.T) {
		r, wait := gin.New(), ginlock.WithAcquire(core.WithWait(time.Minute))
		theShop := func(*gin.Context) (string, error) { return "shop:1", nil }
		buy := func(*gin.Context) { time.Sleep(time.Second) }
		//docs:block examples/flashsale/README.md ginlock.ByParam(

		for route, want := range map[string]time.Duration{"/unlocked/": time.Second, "/shop/": 3 * time.Second, "/sku/": 2 * time.Second} {
			began := time.Now()
			var buyers sync.WaitGroup
			for i, sku := range []string{"1", "1", "2"} {
				buyers.Go(func() { wantEqual(t, route, send(onPod(t.Context(), i%2), r, route+sku, "").Code, http.StatusOK) })
			}
			buyers.Wait()
			wantEqual(t, "the time for three buyers on "+route, time.Since(began).Round(time.Second), want)
		}
	})
}
