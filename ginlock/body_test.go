package ginlock_test

import (
	"bytes"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/gin-gonic/gin/binding"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// A body that a middleware has replaced is what later handlers and locks read.
func TestBody_Replaced(t *testing.T) {
	locks := ginlock.WithLocker(locktest.New(t))
	engine := gin.New()
	engine.POST("/o/:key", ginlock.By(ginlock.Param("key"), locks, ginlock.WithReplay(time.Hour)), func(c *gin.Context) {
		data, _ := io.ReadAll(c.Request.Body)
		c.Request.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(data, []byte("admin"), []byte("guest"))))
	}, ginlock.By(ginlock.JSON("id"), locks), func(c *gin.Context) {
		var got struct{ Role string }
		if err := c.ShouldBindBodyWith(&got, binding.JSON); err != nil || got.Role != "guest" {
			t.Errorf("the handler read %+v, %v; want the replaced role, guest", got, err)
		}
	})
	if w := adaptertest.Post(engine, "/o/1", `{"id":7,"role":"admin"}`); w.Code != http.StatusOK {
		t.Errorf("got %d %s, want 200", w.Code, w.Body)
	}
}

// That also holds if an outer lock has restored the body that the middleware read.
func TestBody_CacheReplaced(t *testing.T) {
	locks := ginlock.WithLocker(locktest.New(t))
	engine := gin.New()
	engine.POST("/o/:key", ginlock.ByParam("key", locks), func(c *gin.Context) {
		if err := c.ShouldBindBodyWith(&struct{}{}, binding.JSON); err != nil {
			t.Error(err)
		}
		c.Set(gin.BodyBytesKey, []byte(`{"id":8}`))
	}, ginlock.By(ginlock.JSON("id"), locks), func(c *gin.Context) {
		var got struct{ ID int }
		err := c.ShouldBindBodyWith(&got, binding.JSON)
		if lease, _ := ginlock.Lease(c); err != nil || got.ID != 8 || lease.Key() != "id:8" {
			t.Errorf("the handler reads %+v, %v, under the key %q; want the ID 8 under id:8", got, err, lease.Key())
		}
	})
	if w := adaptertest.Post(engine, "/o/1", `{"id":7}`); w.Code != http.StatusOK {
		t.Errorf("got %d %s, want 200", w.Code, w.Body)
	}
}

func TestBody_CacheIsCapped(t *testing.T) {
	engine := gin.New()
	engine.Use(func(c *gin.Context) {
		data, _ := io.ReadAll(c.Request.Body)
		c.Set(gin.BodyBytesKey, data)
	})
	engine.POST("/o", ginlock.By(ginlock.JSON("id"), ginlock.WithLocker(locktest.New(t)), ginlock.WithMaxBody(5)), func(*gin.Context) {})
	if w := adaptertest.Post(engine, "/o", `{"id":1}`); w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("a cached body over the limit got %d, want 413", w.Code)
	}
}
