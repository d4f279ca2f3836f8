package ginlock_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestIdempotency(t *testing.T) {
	adaptertest.RunIdempotency(t, adaptertest.Idempotency[ginlock.KeyFunc, ginlock.Option, gin.HandlerFunc]{
		Keys: keys, Options: options, By: ginlock.By, Idempotency: ginlock.Idempotency, Optional: ginlock.Optional,
		WithFailOpen: ginlock.WithFailOpen, WithReplayHeader: ginlock.WithReplayHeader, WithFingerprint: ginlock.WithFingerprint,
		Mount: func(middlewares []gin.HandlerFunc, handle func(adaptertest.Handling) error) http.Handler {
			engine := gin.New()
			mount(engine, nil)
			engine.Use(func(c *gin.Context) { c.Set("writer", c.Writer) })
			engine.Use(middlewares...)
			engine.Any("/o/:id", func(c *gin.Context) {
				err := handle(adaptertest.Handling{
					W: c.Writer, R: c.Request, IsWriterWrapped: c.Writer != c.MustGet("writer"),
					MarkFailed: func() { ginlock.MarkFailed(c) },
					MarkDone:   func() { ginlock.MarkDone(c) },
				})
				if err != nil {
					_ = c.Error(err)
				}
			})
			return engine
		},
	})
}

func postWithKey(engine *gin.Engine, body string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Idempotency-Key", "k")
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	engine.ServeHTTP(w, r)
	return w
}

// Service code gets c as its context, and may not import ginlock.
func TestMarkDone_BehindGinContext(t *testing.T) {
	type ownKey struct{}
	for name, contextOf := range map[string]func(c *gin.Context) context.Context{
		"c":         func(c *gin.Context) context.Context { return c },
		"a copy":    func(c *gin.Context) context.Context { return c.Copy() },
		"a child":   func(c *gin.Context) context.Context { return context.WithValue(c, ownKey{}, 1) },
		"c.Request": func(c *gin.Context) context.Context { return c.Request.Context() },
	} {
		engine := gin.New()
		lock := ginlock.By(ginlock.Header("Idempotency-Key"), ginlock.WithLocker(locktest.New(t)), ginlock.WithCooldown(time.Hour))
		engine.POST("/", lock, func(c *gin.Context) {
			httplock.MarkDone(contextOf(c))
			c.Status(http.StatusBadGateway)
		})

		if first, retry := postWithKey(engine, "").Code, postWithKey(engine, "").Code; first != 502 || retry != 409 {
			t.Errorf("%s: got %d and %d, want 502 and 409", name, first, retry)
		}
	}

	withoutRequest, _ := gin.CreateTestContext(httptest.NewRecorder())
	ginlock.MarkDone(withoutRequest) // must not panic
}

// Two amounts under one key must never get the same response, whoever has read the body.
func TestIdempotency_BodyReadElsewhere(t *testing.T) {
	bind := func(c *gin.Context) { _ = c.ShouldBindBodyWithJSON(new(struct{})) }
	consume := func(c *gin.Context) { _, _ = c.GetRawData() }
	ignore := func(*gin.Context) {}
	absentFingerprint := ginlock.WithFingerprint(ginlock.Optional(ginlock.Header("Digest")))

	for name, test := range map[string]struct {
		outer, user gin.HandlerFunc
		opts        []ginlock.Option
	}{
		"cached by a middleware":     {bind, ignore, nil},
		"cached by user":             {ignore, bind, nil},
		"consumed by user":           {ignore, consume, nil},
		"with an absent fingerprint": {bind, ignore, []ginlock.Option{absentFingerprint}},
	} {
		user := func(c *gin.Context) (string, error) { test.user(c); return "ada", nil }
		opts := append(test.opts, ginlock.WithLocker(locktest.New(t)))
		engine := gin.New()
		engine.POST("/", test.outer, ginlock.Idempotency(user, time.Hour, opts...), ignore)

		if first, other := postWithKey(engine, `{"cents":5}`).Code, postWithKey(engine, `{"cents":6}`).Code; first != 200 || other != 422 {
			t.Errorf("%s: got %d and %d, want 200 and 422", name, first, other)
		}
	}
}

type unwrappingWriter struct{ gin.ResponseWriter }

func (w unwrappingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func TestMarkDone_BehindWrappedWriter(t *testing.T) {
	type tenantKey struct{}
	engine := gin.New()
	engine.POST("/", ginlock.Idempotency(ada, time.Hour, ginlock.WithLocker(locktest.New(t))), func(c *gin.Context) {
		c.Writer = unwrappingWriter{c.Writer}
		c.Request = c.Request.WithContext(context.WithValue(c, tenantKey{}, "acme"))
	}, func(c *gin.Context) {
		ginlock.MarkDone(c)
		c.Status(http.StatusBadGateway)
	})

	if first, retry := postWithKey(engine, "").Code, postWithKey(engine, "").Code; first != 502 || retry != 409 {
		t.Errorf("got %d and %d, want 502 and 409", first, retry)
	}
}
