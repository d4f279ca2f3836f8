package shop

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// A retry runs once, whichever of two neighboring releases get it and its first request.
func TestUseIdempotency_RollingDeployment(t *testing.T) {
	withPods(t, func(t *testing.T) {
		auth := func(c *gin.Context) { c.Set("userID", "7") }
		stored := map[string]bool{}
		old := func(c *gin.Context) {
			key := c.GetHeader("Idempotency-Key")
			if stored[key] {
				c.AbortWithStatus(http.StatusCreated)
				return
			}
			c.Next()
			stored[key] = true
		}

		releases := map[string]*gin.Engine{"old": gin.New(), "both": gin.New(), "new": gin.New()}
		releases["old"].Use(auth, old)
		useIdempotency(releases["both"], auth, old)
		useIdempotency(releases["new"], auth, func(*gin.Context) {})
		runs := 0
		for _, r := range releases {
			r.POST("/", func(c *gin.Context) { runs++; c.Status(http.StatusCreated) })
		}

		for _, test := range []struct {
			first, retry string
			runs         int
		}{{"old", "both", 1}, {"both", "old", 1}, {"both", "new", 1}, {"new", "both", 1}, {"old", "new", 2}} {
			name := test.first + "-then-" + test.retry
			runs = 0
			for _, release := range []string{test.first, test.retry} {
				wantEqual(t, name, send(t.Context(), releases[release], "/", "", "Idempotency-Key", name).Code, http.StatusCreated)
			}
			wantEqual(t, name+": runs", runs, test.runs)
		}
	})
}

// The lock excludes SET NX, which is how redsync and redislock acquire theirs, and waits for it.
func TestUpdateOrder_BesideAnotherLibrary(t *testing.T) {
	rdb := redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))
	setNX := func(value string) bool {
		ok, err := rdb.SetNX(t.Context(), "shop:lock:order:42", value, 300*time.Millisecond).Result()
		wantError(t, err, nil)
		return ok
	}
	work = func(ctx context.Context) error {
		wantEqual(t, "the other library acquires a held key", setNX("second"), false)
		wantEqual(t, "the first holder is still there", rdb.Get(ctx, "shop:lock:order:42").Val() == "first", false)
		return errWork
	}

	wantEqual(t, "the other library acquires a free key", setNX("first"), true)
	wantError(t, updateOrder(t.Context(), "42"), errWork)
	wantEqual(t, "the other library acquires a released key", setNX("third"), true)
}
