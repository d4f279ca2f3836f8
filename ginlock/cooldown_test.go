package ginlock_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// An error without a response starts no cooldown, because an error middleware has yet to respond.
func TestCooldown_PendingError(t *testing.T) {
	for _, writes := range []bool{false, true} {
		engine := gin.New()
		engine.POST("/o/:id", ginlock.ByParam("id", ginlock.WithLocker(locktest.New(t)), ginlock.WithCooldown(time.Minute)), func(c *gin.Context) {
			_ = c.Error(errors.New("failed"))
			if writes {
				c.Status(http.StatusOK)
				c.Writer.WriteHeaderNow()
			}
		})
		adaptertest.Post(engine, "/o/1", "")
		if again := adaptertest.Post(engine, "/o/1", ""); writes != (again.Code == http.StatusConflict) {
			t.Errorf("written %v: the next request got %d, want 409 exactly if a response was written", writes, again.Code)
		}
	}
}
