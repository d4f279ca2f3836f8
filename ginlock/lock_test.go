package ginlock_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLock(t *testing.T) { adaptertest.LockCases.RunHTTP(t, adapter) }

func TestLock_LeaseInHandler(t *testing.T) {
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

func TestLock_AbortHandlerPanicsThrough(t *testing.T) {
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

func TestLock_ConstructorsPanic(t *testing.T) {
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
