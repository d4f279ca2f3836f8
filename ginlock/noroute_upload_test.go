package ginlock_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
)

func TestRoutes_NoRouteLargeUpload(t *testing.T) {
	upload := strings.Repeat("0123456789abcdef", 2<<20/16)

	for name, test := range map[string]struct {
		opts     []ginlock.Option
		isLocked bool // the fingerprint does not need the body
	}{
		"the default fingerprint": {},
		"JSONHash":                {opts: []ginlock.Option{ginlock.WithFingerprint(ginlock.JSONHash())}},
		"an optional JSONHash":    {opts: []ginlock.Option{ginlock.WithFingerprint(ginlock.Optional(ginlock.JSONHash()))}},
		"an absent header":        {opts: []ginlock.Option{ginlock.WithFingerprint(ginlock.Optional(ginlock.Header("Absent")))}},
		"a header":                {opts: []ginlock.Option{ginlock.WithFingerprint(ginlock.Header("Digest"))}, isLocked: true},
	} {
		for encoding, length := range map[string]int64{"with a length": int64(len(upload)), "chunked": -1} {
			t.Run(name+"/"+encoding, func(t *testing.T) {
				engine := gin.New()
				engine.Use(ginlock.Idempotency(ada, time.Hour, append(test.opts, ginlock.WithLocker(locktest.New(t)))...))
				engine.POST("/route", numberOrders())
				engine.NoRoute(func(c *gin.Context) {
					if body, err := io.ReadAll(c.Request.Body); string(body) != upload || err != nil {
						t.Errorf("the handler read %d bytes, %v; want the upload's %d", len(body), err, len(upload))
					}
					if _, isLocked := ginlock.Lease(c); isLocked != test.isLocked {
						t.Errorf("the handler has a lease: %v, want %v", isLocked, test.isLocked)
					}
					c.Status(http.StatusCreated)
				})

				send := func(path string) int {
					w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, strings.NewReader(upload))
					r.ContentLength = length
					r.Header = http.Header{"Idempotency-Key": {path}, "Digest": {"d"}}
					engine.ServeHTTP(w, r)
					return w.Code
				}

				if got := send("/proxied"); got != http.StatusCreated {
					t.Errorf("the upload without a route got %d, want 201", got)
				}
				if got := send("/route"); !test.isLocked && got != http.StatusRequestEntityTooLarge {
					t.Errorf("the upload to a route got %d, want 413", got)
				}
			})
		}
	}
}
