package ginlock_test

import (
	"bytes"
	"errors"
	"fmt"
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

// The fingerprint covers a body that gin has cached. A response that an outer error middleware
// completes cannot be replayed.
func TestReplay_GinResponses(t *testing.T) {
	engine := gin.New()
	engine.Use(func(c *gin.Context) {
		var order map[string]any
		if err := c.ShouldBindBodyWith(&order, binding.JSON); err != nil {
			t.Error(err)
		}
		c.Next()
		if len(c.Errors) > 0 && c.Writer.Size() <= 0 {
			c.String(-1, "written later")
		}
	})
	engine.POST("/o/:key", ginlock.By(ginlock.Param("key"), ginlock.WithLocker(locktest.New(t)), ginlock.WithReplay(time.Hour),
		ginlock.WithSuccess(func(c *gin.Context) bool { return c.Writer.Status() == http.StatusPaymentRequired })),
		func(c *gin.Context) { _ = c.AbortWithError(http.StatusPaymentRequired, errors.New("declined")) })
	for _, q := range []struct {
		body   string
		status int
		want   string
	}{
		{`{"order":1}`, http.StatusPaymentRequired, "written later"},
		{`{"order":1}`, http.StatusConflict, "#hdr-Completed"},
		{`{"order":2}`, http.StatusUnprocessableEntity, "#hdr-Mismatch"},
	} {
		if w := adaptertest.Post(engine, "/o/1", q.body); w.Code != q.status || !strings.Contains(w.Body.String(), q.want) {
			t.Errorf("%s: %d %s; want %d, %s", q.body, w.Code, w.Body, q.status, q.want)
		}
	}
}

// A response from Engine.HandleContext must not be stored as an empty one.
func TestReplay_HandleContext(t *testing.T) {
	engine := gin.New()
	engine.POST("/new", func(c *gin.Context) { c.String(http.StatusCreated, "order 42") })
	engine.POST("/old/:key", ginlock.By(ginlock.Param("key"), ginlock.WithLocker(locktest.New(t)), ginlock.WithReplay(time.Hour)), func(c *gin.Context) {
		c.Request.URL.Path = "/new"
		engine.HandleContext(c)
	})
	for _, status := range []int{http.StatusCreated, http.StatusConflict} {
		if w := adaptertest.Post(engine, "/old/1", ""); w.Code != status || w.Body.Len() == 0 {
			t.Errorf("%d %s, want %d", w.Code, w.Body, status)
		}
	}
}

// Two amounts under one key must never get the same response, whoever has read the body.
func TestReplay_FingerprintOfBodyReadElsewhere(t *testing.T) {
	bind := func(c *gin.Context) { _ = c.ShouldBindBodyWithJSON(new(struct{})) }
	constant := func(*gin.Context) (string, error) { return "k", nil }
	for name, c := range map[string]struct {
		outer gin.HandlerFunc
		key   ginlock.KeyFunc
		want  [2]int
	}{
		"cached by a middleware":     {bind, constant, [2]int{200, 422}},
		"cached by the key function": {func(*gin.Context) {}, func(c *gin.Context) (string, error) { bind(c); return "k", nil }, [2]int{200, 422}},
		"consumed by a middleware":   {func(c *gin.Context) { _, _ = c.GetRawData() }, constant, [2]int{500, 500}},
	} {
		engine := gin.New()
		engine.POST("/", c.outer, ginlock.By(c.key, ginlock.WithLocker(locktest.New(t)), ginlock.WithReplay(time.Hour)), func(*gin.Context) {})

		for i, body := range []string{`{"amount":5}`, `{"amount":5000}`} {
			w := httptest.NewRecorder()
			engine.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)))
			if w.Code != c.want[i] {
				t.Errorf("%s, %s: status %d, want %d", name, body, w.Code, c.want[i])
			}
		}
	}
}

// bufferingWriter is the writer of a middleware that buffers a response, for example to compute an
// ETag.
type bufferingWriter struct {
	gin.ResponseWriter
	body bytes.Buffer
}

func (h *bufferingWriter) Write(b []byte) (int, error)       { return h.body.Write(b) }
func (h *bufferingWriter) WriteString(s string) (int, error) { return h.body.WriteString(s) }

func TestReplay_HeaderBehindBufferingWriter(t *testing.T) {
	engine := gin.New()
	engine.Use(func(c *gin.Context) {
		held := &bufferingWriter{ResponseWriter: c.Writer}
		c.Writer = held
		c.Next()
		c.Writer = held.ResponseWriter
		c.Header("ETag", fmt.Sprintf("%q", held.body.String()))
		_, _ = c.Writer.Write(held.body.Bytes())
	})
	engine.POST("/o/:key", ginlock.By(ginlock.Param("key"), ginlock.WithLocker(locktest.New(t)), ginlock.WithReplay(time.Hour)),
		func(c *gin.Context) { c.String(http.StatusCreated, "x") })
	for _, response := range []string{"the first", "the same again"} {
		w := adaptertest.Post(engine, "/o/1", "")
		if tag := w.Result().Header.Get("ETag"); w.Code != http.StatusCreated || tag != `"x"` || w.Body.String() != "x" {
			t.Errorf("%s: got %d %s with the ETag %s, want 201 x with \"x\"", response, w.Code, w.Body, tag)
		}
	}
}
