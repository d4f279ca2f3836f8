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
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestKeys(t *testing.T) { adaptertest.RunKeys(t, onEngine(func(*gin.Engine) {})) }

func TestFingerprints(t *testing.T) {
	adaptertest.RunFingerprints(t, adaptertest.FingerprintOptions[ginlock.KeyFunc, ginlock.Option]{
		Keys: keys, Options: options, With: ginlock.WithFingerprint, Without: ginlock.WithoutFingerprint,
		Mount: func(key ginlock.KeyFunc, opts []ginlock.Option, handler http.HandlerFunc) http.Handler {
			engine := gin.New()
			engine.POST("/o/:id", ginlock.By(key, opts...), gin.WrapF(handler))
			return engine
		},
	})
}

// Two amounts under one key must never get the same response, whoever has read the body.
func TestFingerprint_BodyReadElsewhere(t *testing.T) {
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
