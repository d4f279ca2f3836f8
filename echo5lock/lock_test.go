package echo5lock_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLock(t *testing.T) { adaptertest.LockCases.RunHTTP(t, adapter) }

func TestLock_LeaseInHandler(t *testing.T) {
	e := echo.New()
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			outer, writer := c.Request(), c.Response()
			err := func() (err error) {
				defer func() { // as a recovery does, which then uses the request
					if recover() != nil {
						err = echo.ErrBadGateway
					}
				}()
				return next(c)
			}()
			if c.Request() != outer || outer.Context().Err() != nil || c.Response() != writer {
				t.Error("the outer request and writer are not put back")
			}
			if _, found := echo5lock.Lease(c); found {
				t.Error("a lease after the handler")
			}
			return err
		}
	})
	e.POST("/o/:id", func(c *echo.Context) error {
		if lease, found := echo5lock.Lease(c); !found || lease.Key() != "id:1" {
			t.Errorf("lease %v, %v", lease, found)
		}
		if c.QueryParam("panics") != "" {
			panic("test panic")
		}
		return nil
	}, echo5lock.ByParam("id", echo5lock.WithLocker(locktest.New(t)), echo5lock.WithCooldown(time.Minute)))
	if w := adaptertest.Post(e, "/o/1?panics=1", ""); w.Code != http.StatusBadGateway {
		t.Errorf("a panic: %d", w.Code)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusOK {
		t.Errorf("%d", w.Code)
	}
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusConflict {
		t.Errorf("an empty 200 is a success: %d", w.Code)
	}
}
