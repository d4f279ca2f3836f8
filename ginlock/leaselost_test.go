package ginlock_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLeaseLost(t *testing.T) { adaptertest.LeaseLostCases.RunHTTP(t, adapter) }

// A handler that passes the cancellation of a lost lease to c.Error gets 503, unless it has
// responded.
func TestLeaseLost_Response(t *testing.T) {
	locks := locktest.New(t)
	for _, writes := range []bool{false, true} {
		engine := gin.New()
		var errs []*gin.Error
		engine.Use(func(c *gin.Context) { c.Next(); errs = c.Errors })
		engine.POST("/o/:id", ginlock.ByParam("id", ginlock.WithLocker(locks), ginlock.WithRetryAfter(2*time.Second)), func(c *gin.Context) {
			if err := locks.ForceRelease(context.Background(), "id:1"); err != nil {
				t.Error(err)
			}
			<-c.Request.Context().Done()
			_ = c.Error(c.Request.Context().Err())
			if writes {
				c.String(http.StatusOK, "done")
			}
		})
		w := adaptertest.Post(engine, "/o/1", "")
		if writes {
			if w.Code != http.StatusOK || w.Body.String() != "done" || len(errs) != 1 {
				t.Errorf("a written response: %d %s, %v", w.Code, w.Body, errs)
			}
			continue
		}
		if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") != "2" || !errors.Is(errs[len(errs)-1], core.ErrLost) {
			t.Errorf("%d, Retry-After %q, %v", w.Code, w.Header().Get("Retry-After"), errs)
		}
	}
}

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
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
