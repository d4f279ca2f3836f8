package ginlock_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
)

func postWithKey(engine *gin.Engine, body string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Idempotency-Key", "k")
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	engine.ServeHTTP(w, r)
	return w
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
