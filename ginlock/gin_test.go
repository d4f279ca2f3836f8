package ginlock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/gin-gonic/gin/binding"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func withRefusingLocker(err error) ginlock.Option {
	return ginlock.WithLocker(adaptertest.RefusingLocker(err))
}

// Every rejection gets a response. Server errors are also in c.Errors, for a logging middleware.
func TestErrorMiddleware(t *testing.T) {
	render := func(c *gin.Context) {
		c.Next()
		var refusal *httplock.Refusal
		if len(c.Errors) > 0 && !errors.As(c.Errors.Last(), &refusal) || (len(c.Errors) > 0) != (c.Writer.Status() >= 500) {
			t.Errorf("%d: c.Errors has %v", c.Writer.Status(), c.Errors)
		}
		if len(c.Errors) > 0 && !c.Writer.Written() {
			c.JSON(-1, gin.H{"mine": true})
		}
	}
	for _, q := range []struct {
		err    error
		status int
		body   string
	}{
		{&core.NotAcquiredError{Key: "id:1"}, http.StatusConflict, `"type"`},
		{core.ErrUnavailable, http.StatusServiceUnavailable, `"type"`},
		{core.ErrConflict, http.StatusInternalServerError, `"type"`},
	} {
		engine := gin.New()
		engine.POST("/o/:id", render, ginlock.ByParam("id", withRefusingLocker(q.err)), func(*gin.Context) { t.Error("the handler has run") })
		w := adaptertest.Post(engine, "/o/1", "")
		if body := w.Body.String(); w.Code != q.status || !strings.Contains(body, q.body) || strings.Count(body, "{") != 1 {
			t.Errorf("%v: %d %s", q.err, w.Code, body)
		}
	}
}

func TestErrorHandlerIsAborted(t *testing.T) {
	engine := gin.New()
	engine.POST("/o/:id", ginlock.ByParam("id", withRefusingLocker(core.ErrUnavailable), ginlock.WithErrorHandler(func(c *gin.Context, err error) {
		if !c.IsAborted() || !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("aborted %v, %v", c.IsAborted(), err)
		}
		c.String(-1, "mine")
	})), func(*gin.Context) { t.Error("the handler has run") })
	if w := adaptertest.Post(engine, "/o/1", ""); w.Code != http.StatusServiceUnavailable || w.Body.String() != "mine" {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestLease_InHandler(t *testing.T) {
	engine := gin.New()
	engine.Use(func(c *gin.Context) {
		outer := c.Request
		func() {
			defer func() { _ = recover() }() // as a recovery does, which then uses the request
			c.Next()
		}()
		if c.Request != outer || c.Request.Context().Err() != nil {
			t.Error("the outer request is not put back")
		}
		if _, ok := ginlock.Lease(c); ok {
			t.Error("a lease after the handler")
		}
	})
	var ended *core.Lease
	engine.POST("/o/:id", ginlock.ByParam("id", ginlock.WithLocker(locktest.New(t))), func(c *gin.Context) {
		lease, ok := ginlock.Lease(c)
		if !ok || lease.Key() != "id:1" {
			t.Errorf("lease %v, %v", lease, ok)
		}
		ended = lease
		c.Request = c.Request.WithContext(context.Background()) // as a later middleware may
		if c.Query("panics") != "" {
			panic("test panic")
		}
	})
	for _, target := range []string{"/o/1", "/o/1?panics=1"} {
		adaptertest.Post(engine, target, "")
		if cause := context.Cause(ended.Context()); !errors.Is(cause, core.ErrReleased) {
			t.Errorf("%s: the lease's context ended with %v", target, cause)
		}
	}
}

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

// An error without a response starts no cooldown, because an error middleware has yet to respond.
func TestCooldown_PendingError(t *testing.T) {
	for _, writes := range []bool{false, true} {
		engine := gin.New()
		engine.POST("/o/:id", ginlock.ByParam("id", ginlock.WithLocker(locktest.New(t)), ginlock.WithCooldown(time.Minute)), func(c *gin.Context) {
			_ = c.Error(errors.New("failed"))
			if writes {
				c.Status(http.StatusOK)
				c.Writer.WriteHeaderNow()
			}
		})
		adaptertest.Post(engine, "/o/1", "")
		if again := adaptertest.Post(engine, "/o/1", ""); writes != (again.Code == http.StatusConflict) {
			t.Errorf("written %v: the next gets %d", writes, again.Code)
		}
	}
}

func TestAbortHandlerPanicsThrough(t *testing.T) {
	locks := locktest.New(t)
	engine := gin.New()
	engine.POST("/o/:id", ginlock.ByParam("id", ginlock.WithLocker(locks)), func(*gin.Context) { panic(http.ErrAbortHandler) })
	func() {
		defer func() {
			if p := recover(); p != http.ErrAbortHandler {
				t.Errorf("panic %v", p)
			}
		}()
		adaptertest.Post(engine, "/o/1", "")
	}()
	lease, err := locks.Acquire(context.Background(), "id:1")
	if err != nil {
		t.Fatal(err)
	}
	_ = lease.Release(context.Background())
}

func TestBodyBytesKey(t *testing.T) {
	type order struct{ ID, Note string }
	body := `{"id":"7","note":"x"}`
	for _, boundBefore := range []bool{false, true} {
		engine := gin.New()
		if boundBefore {
			engine.Use(func(c *gin.Context) {
				if err := c.ShouldBindBodyWith(&order{}, binding.JSON); err != nil {
					t.Error(err)
				}
			})
		}
		engine.POST("/o", ginlock.By(ginlock.JSON("id"), ginlock.WithLocker(locktest.New(t))), func(c *gin.Context) {
			lease, _ := ginlock.Lease(c)
			var first, second order
			if err := c.ShouldBindBodyWith(&first, binding.JSON); err != nil || first.Note != "x" {
				t.Errorf("ShouldBindBodyWith: %+v, %v", first, err)
			}
			err := c.ShouldBindJSON(&second) // gin reads a body once, if nobody gives it back
			if (err == nil) != boundBefore || boundBefore && second != first || lease.Key() != "id:7" {
				t.Errorf("ShouldBindJSON: %+v, %v; key %q", second, err, lease.Key())
			}
		})
		if w := adaptertest.Post(engine, "/o", body); w.Code != http.StatusOK {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
}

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
			t.Errorf("%+v, %v", got, err)
		}
	})
	if w := adaptertest.Post(engine, "/o/1", `{"id":7,"role":"admin"}`); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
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
			t.Errorf("the handler reads %+v, %v, under the key %q", got, err, lease.Key())
		}
	})
	if w := adaptertest.Post(engine, "/o/1", `{"id":7}`); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestCachedBodyIsCapped(t *testing.T) {
	engine := gin.New()
	engine.Use(func(c *gin.Context) {
		data, _ := io.ReadAll(c.Request.Body)
		c.Set(gin.BodyBytesKey, data)
	})
	engine.POST("/o", ginlock.By(ginlock.JSON("id"), ginlock.WithLocker(locktest.New(t)), ginlock.WithMaxBody(5)), func(*gin.Context) {})
	if w := adaptertest.Post(engine, "/o", `{"id":1}`); w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("%d", w.Code)
	}
}

func TestParam_RoutePatterns(t *testing.T) {
	for _, q := range []struct{ route, name, target, want string }{
		{"/files/*path", "path", "/files/a/b%2525%62", "path:/a/b%25b"},
		{"/files/*path", "path", "/files/a%2Bb/c%20d%62", "path:/a+b/c db"},
		{`/v1\:x/:a`, "a", "/v1:x/a%20b%62", "a:a bb"},
		{"/u/user_:name/x", "name", "/u/user_a%2Bb%20/x", "name:a+b "},
		{"/v1/:a/:b", "b", "/v1/x%25/y%25z", "b:y%z"},
		{"/v1/:a/:b", "a", "/v1/x%2520%20/y", "a:x%20 "},
	} {
		for _, set := range []func(*gin.Engine){
			func(*gin.Engine) {},
			func(e *gin.Engine) { e.UseRawPath = true },
			func(e *gin.Engine) { e.UseRawPath, e.UnescapePathValues = true, false },
			useEscapedPath,
			func(e *gin.Engine) { useEscapedPath(e); e.UnescapePathValues, e.RemoveExtraSlash = false, true },
		} {
			key := ""
			engine := gin.New()
			if strings.Contains(q.route, `\:`) && !escapedPath(engine).IsValid() {
				continue // before 1.12, gin understands it in Run only
			}
			set(engine)
			engine.POST(q.route, ginlock.ByParam(q.name, ginlock.WithLocker(core.LockerFunc(
				func(_ context.Context, k string, _ ...core.Option) (*core.Lease, error) { key = k; return nil, nil }))), func(*gin.Context) {})
			if adaptertest.Post(engine, q.target, ""); key != q.want {
				t.Errorf("%s on %s: %q, want %q", q.target, q.route, key, q.want)
			}
			if !engine.RemoveExtraSlash {
				continue
			}
			if adaptertest.Post(engine, strings.Replace(q.target, "/", "//", 1), ""); key != q.want {
				t.Errorf("//%s on %s: %q, want %q", q.target, q.route, key, q.want)
			}
		}
	}
}

func TestConstructorsPanic(t *testing.T) {
	for what, make := range map[string]func(){
		"By(nil)":               func() { ginlock.By(nil) },
		"ByParam of no name":    func() { ginlock.ByParam("") },
		"Header of no name":     func() { ginlock.Header("") },
		"Named of no name":      func() { ginlock.Named("", ginlock.Param("id")) },
		"Named(nil)":            func() { ginlock.Named("x", nil) },
		"Join()":                func() { ginlock.Join() },
		"Join(nil)":             func() { ginlock.Join(nil) },
		"WithCooldown(-1)":      func() { ginlock.WithCooldown(-1) },
		"WithCooldown(5)":       func() { ginlock.WithCooldown(5) }, // without a unit
		"WithAcquire(WithTTL)":  func() { ginlock.WithAcquire(core.WithTTL(5)) },
		"WithRetryAfter(-1)":    func() { ginlock.WithRetryAfter(-1) },
		"WithMaxBody(0)":        func() { ginlock.WithMaxBody(0) },
		"WithLocker(nil)":       func() { ginlock.WithLocker(nil) },
		"WithSkipper(nil)":      func() { ginlock.WithSkipper(nil) },
		"WithErrorHandler(nil)": func() { ginlock.WithErrorHandler(nil) },
		"WithSuccess(nil)":      func() { ginlock.WithSuccess(nil) },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s: no panic", what)
				}
			}()
			make()
		}()
	}
}

func TestByParam_PanicsWithReplay(t *testing.T) {
	defer func() {
		if text := fmt.Sprint(recover()); !strings.Contains(text, `ginlock.By(ginlock.Join(user, ginlock.Header("Idempotency-Key")), ginlock.WithReplay(`) {
			t.Errorf("no recipe: %s", text)
		}
	}()
	ginlock.ByParam("order", ginlock.WithReplay(time.Hour))
}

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

// bufferingWriter is the writer of a middleware that buffers a response, for example to compute an
// ETag.
type bufferingWriter struct {
	gin.ResponseWriter
	body bytes.Buffer
}

func (h *bufferingWriter) Write(b []byte) (int, error)       { return h.body.Write(b) }
func (h *bufferingWriter) WriteString(s string) (int, error) { return h.body.WriteString(s) }

func TestHeader_BufferingWriter(t *testing.T) {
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
			t.Errorf("%s: %d %s, ETag %s", response, w.Code, w.Body, tag)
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
