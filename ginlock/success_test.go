package ginlock_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// Service code gets c as its context, and may not import ginlock.
func TestSuccess_MarkDoneBehindGinContext(t *testing.T) {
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

func TestSuccess_MarkDoneBehindWrappedWriter(t *testing.T) {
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

// forEachStack runs test with the middlewares of each usual way to lock the parameter "order".
func forEachStack(t *testing.T, test func(t *testing.T, locks ...gin.HandlerFunc)) {
	cooldown, replay := ginlock.WithCooldown(time.Hour), ginlock.WithReplay(time.Hour)
	byStatus := ginlock.WithSuccess(func(c *gin.Context) bool { return c.Writer.Status() < http.StatusBadRequest })
	anyBody := ginlock.WithFingerprint(ginlock.Param("order"))

	for name, stack := range map[string][][]ginlock.Option{
		"cooldown":            {{cooldown}},
		"WithSuccess":         {{cooldown, byStatus}},
		"replay":              {{replay, anyBody}},
		"replay and a lock":   {{replay, anyBody}, {}},
		"replay and cooldown": {{replay, anyBody}, {cooldown}},
	} {
		t.Run(name, func(t *testing.T) {
			var locks []gin.HandlerFunc
			for _, opts := range stack {
				locks = append(locks, ginlock.By(ginlock.Param("order"), append(opts, ginlock.WithLocker(locktest.New(t)))...))
			}
			test(t, locks...)
		})
	}
}

func TestSuccess_BodyLimiterResponds(t *testing.T) {
	for name, refuse := range map[string]func(*gin.Context){
		"and aborts":       func(c *gin.Context) { c.AbortWithStatus(http.StatusRequestEntityTooLarge) },
		"without aborting": func(c *gin.Context) { c.String(http.StatusRequestEntityTooLarge, "too large") },
		"with 200":         func(c *gin.Context) { c.AbortWithStatusJSON(http.StatusOK, gin.H{"code": 413}) },
	} {
		t.Run(name, func(t *testing.T) {
			forEachStack(t, func(t *testing.T, locks ...gin.HandlerFunc) {
				engine := gin.New()
				engine.Use(func(c *gin.Context) { adaptertest.LimitBody(c.Request, 10, func() { refuse(c) }) })
				engine.Use(locks...).POST("/:order", func(c *gin.Context) {
					if _, err := io.ReadAll(c.Request.Body); err == nil {
						c.String(http.StatusCreated, "paid")
					}
				})

				adaptertest.Post(engine, "/1", "more than ten bytes")
				if w := adaptertest.Post(engine, "/1", "less"); w.Body.String() != "paid" {
					t.Errorf("the corrected request got %d %s, want the body paid", w.Code, w.Body)
				}
			})
		})
	}
}

func TestSuccess_HandleContext(t *testing.T) {
	restoreWriter := func(c *gin.Context) {
		defer func(w gin.ResponseWriter) { c.Writer = w }(c.Writer)
		c.Next()
	}

	for name, q := range map[string]struct {
		inner            gin.HandlerFunc
		status, wantRuns int
	}{
		"201":                      {func(*gin.Context) {}, http.StatusCreated, 1},
		"402":                      {func(*gin.Context) {}, http.StatusPaymentRequired, 2},
		"503":                      {func(*gin.Context) {}, http.StatusServiceUnavailable, 2},
		"402, the writer restored": {restoreWriter, http.StatusPaymentRequired, 2},
	} {
		t.Run(name, func(t *testing.T) {
			forEachStack(t, func(t *testing.T, locks ...gin.HandlerFunc) {
				engine, runs := gin.New(), 0
				engine.POST("/new", func(c *gin.Context) { runs++; c.String(q.status, "forwarded") })
				engine.Group("/old", locks...).POST("/:order", q.inner, func(c *gin.Context) {
					c.Request.URL.Path = "/new"
					engine.HandleContext(c)
				})

				adaptertest.Post(engine, "/old/1", "")
				if w := adaptertest.Post(engine, "/old/1", ""); runs != q.wantRuns || w.Body.Len() == 0 {
					t.Errorf("the retry got %d %q after %d runs, want a body and %d runs", w.Code, w.Body, runs, q.wantRuns)
				}
			})
		})
	}
}

func TestSuccess_ErrorAndStatusWithoutBody(t *testing.T) {
	note := func(c *gin.Context) { _ = c.Error(errors.New("the audit log has failed")) }
	redirect := func(c *gin.Context) { c.Redirect(http.StatusSeeOther, "/orders/42") }
	status := func(code int) gin.HandlerFunc { return func(c *gin.Context) { c.Status(code) } }

	for name, q := range map[string]struct {
		steps      []gin.HandlerFunc
		isReplayed bool
	}{
		"error, then 204": {[]gin.HandlerFunc{note, status(http.StatusNoContent)}, true},
		"error, then 303": {[]gin.HandlerFunc{note, redirect}, true},
		"error, then 200": {[]gin.HandlerFunc{note, status(http.StatusOK)}, true},
		"error, then 202": {[]gin.HandlerFunc{note, status(http.StatusAccepted)}, true},
		"204, then error": {[]gin.HandlerFunc{status(http.StatusNoContent), note}, true},
		"303, then error": {[]gin.HandlerFunc{redirect, note}, true},
		"201, then error": {[]gin.HandlerFunc{status(http.StatusCreated), note}, false}, // the body has failed
		"error, then 500": {[]gin.HandlerFunc{note, status(http.StatusInternalServerError)}, false},
	} {
		engine, runs := gin.New(), 0
		engine.Use(ginlock.By(ginlock.Param("key"), ginlock.WithLocker(locktest.New(t)), ginlock.WithReplay(time.Hour)))
		engine.Use(func(*gin.Context) { runs++ }).POST("/:key", q.steps...)

		first, retry := adaptertest.Post(engine, "/1", ""), adaptertest.Post(engine, "/1", "")
		sameResponse := retry.Code == first.Code && retry.Header().Get("Location") == first.Header().Get("Location")
		if !sameResponse || (runs == 1) != q.isReplayed {
			t.Errorf("%s: %d, then %d after %d runs; want replayed %v", name, first.Code, retry.Code, runs, q.isReplayed)
		}
	}
}
