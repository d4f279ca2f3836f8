package ginlock_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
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

// From version 1.13 on, c.PostForm consumes the body of a QUERY. The key is the same in every version.
func TestBodyHash_QueryAfterPostForm(t *testing.T) {
	engine := gin.New()
	engine.Use(func(c *gin.Context) { c.PostForm("csrf") })
	lock := ginlock.By(ginlock.BodyHash(), ginlock.WithLocker(locktest.New(t)))
	engine.Match([]string{http.MethodPost, "QUERY"}, "/pay", lock, func(c *gin.Context) {
		lease, _ := ginlock.Lease(c)
		c.String(http.StatusOK, lease.Key())
	})
	send := func(method string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, "/pay", strings.NewReader("csrf=x&order=42"))
		r.Header.Set("Content-Type", binding.MIMEPOSTForm)
		w := httptest.NewRecorder()
		engine.ServeHTTP(w, r)
		return w
	}

	if got, want := send("QUERY"), send(http.MethodPost).Body.String(); got.Code != http.StatusOK || got.Body.String() != want {
		t.Errorf("the QUERY got %d %s, want 200 and the key of the POST, %s", got.Code, got.Body, want)
	}
}
