package ginlock_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// An inner middleware may leave its writer in place, as gzip does. A rejection must not go to that
// writer.
func TestLeaseLost_InnerWriterLeftInPlace(t *testing.T) {
	engine := gin.New()
	engine.POST("/o/:key", ginlock.By(ginlock.Param("key"), ginlock.WithLocker(locktest.New(t))), func(c *gin.Context) {
		held := &bufferingWriter{ResponseWriter: c.Writer}
		c.Writer = held
		c.Next()
		if held.body.Len() > 0 {
			_, _ = held.ResponseWriter.Write(held.body.Bytes())
		}
	}, func(c *gin.Context) { _ = c.Error(core.ErrLost) })
	if w := adaptertest.Post(engine, "/o/1", ""); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "interrupted") {
		t.Errorf("got %d %s, want 503 for an interrupted request", w.Code, w.Body)
	}
}
