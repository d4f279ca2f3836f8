package fiberlock_test

import (
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLock(t *testing.T) { adaptertest.LockCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestLock_OuterContextIsRestored(t *testing.T) {
	app := fiber.New()
	app.Use(func(c fiber.Ctx) error {
		err := c.Next()
		if _, ok := fiberlock.Lease(c); ok || c.Context().Err() != nil {
			t.Error("the outer middleware has the context of the lease")
		}
		return err
	})
	app.Post("/:order", fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t))), showKey)

	if got := serve(t, app).post("/42"); got.body != "order:42" {
		t.Errorf("%+v", got)
	}
}
