package echolock_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLock(t *testing.T) { adaptertest.LockCases.RunHTTP(t, adapter) }

func TestLock_LeaseInHandler(t *testing.T) {
	e := echo.New()
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			outer, writer := c.Request(), c.Response().Writer
			err := func() (err error) {
				defer func() { // as a recovery does, which then uses the request
					if recover() != nil {
						err = echo.ErrTeapot
					}
				}()
				return next(c)
			}()
			if c.Request() != outer || outer.Context().Err() != nil || c.Response().Writer != writer {
				t.Error("the outer request and writer are not put back")
			}
			if _, found := echolock.Lease(c); found {
				t.Error("a lease after the handler")
			}
			return err
		}
	})
	e.POST("/o/:id", func(c echo.Context) error {
		if lease, found := echolock.Lease(c); !found || lease.Key() != "id:1" {
			t.Errorf("lease %v, %v", lease, found)
		}
		if c.QueryParam("panics") != "" {
			panic("test panic")
		}
		return nil
	}, echolock.ByParam("id", echolock.WithLocker(locktest.New(t)), echolock.WithCooldown(time.Minute)))
	if w := adaptertest.Post(e, "/o/1?panics=1", ""); w.Code != http.StatusTeapot {
		t.Errorf("a panic: %d", w.Code)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusOK {
		t.Errorf("%d", w.Code)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusConflict {
		t.Errorf("an empty 200 is a success: %d", w.Code)
	}
}

func TestLock_AbortHandlerPanicsThrough(t *testing.T) {
	locks := locktest.New(t)
	e := echo.New()
	e.POST("/o/:id", func(echo.Context) error { panic(http.ErrAbortHandler) }, echolock.ByParam("id", echolock.WithLocker(locks)))
	func() {
		defer func() {
			if p := recover(); p != http.ErrAbortHandler {
				t.Errorf("panic %v", p)
			}
		}()
		adaptertest.Post(e, "/o/1", "")
	}()
	lease, err := locks.Acquire(context.Background(), "id:1")
	if err != nil {
		t.Fatal(err)
	}
	_ = lease.Release(context.Background())
}
