package fiberlock_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestCooldown_OneOperationForAllSpellings(t *testing.T) {
	lock := fiberlock.By(fiberlock.Query("order"), fiberlock.WithLocker(locktest.New(t)), fiberlock.WithCooldown(time.Hour))
	app := fiber.New()
	app.Post("/wild/*", lock, pay)
	app.Group("/orders", lock).Post("/", pay).Post("/pay", pay).Post("/cancel", pay)
	app.Use("/proxy", lock, pay) // no route, but a middleware that responds
	s := serve(t, app)

	for _, path := range []string{"/wild/pay", "/wild/cancel", "/orders", "/orders/pay", "/orders/cancel", "/proxy/pay", "/proxy/cancel"} {
		first, second := s.post(path+"?order=42"), s.post(strings.ToUpper(path)+"/?order=42")
		if first.status != http.StatusCreated || !second.isCompleted() {
			t.Errorf("%s: got %+v, then %+v; want 201, then a rejection as completed", path, first, second)
		}
	}
}
