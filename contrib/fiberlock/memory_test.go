package fiberlock_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"

	"github.com/latchkit/latchkit/contrib/fiberlock"
)

func TestQuery_FormThatRepeatsTheName(t *testing.T) {
	var request fasthttp.RequestCtx
	request.Request.Header.SetMethod(fiber.MethodPost)
	request.Request.Header.SetContentType(formType)
	request.Request.SetRequestURI("/?o=1")
	body := strings.Repeat("o=1&", 100_000)
	request.Request.SetBodyString(body)

	app := fiber.New()
	app.Post("/", func(c fiber.Ctx) error {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		key, err := fiberlock.Query("o")(c)
		runtime.ReadMemStats(&after)

		if times := (after.TotalAlloc - before.TotalAlloc) / uint64(len(body)); times > 12 {
			t.Errorf("allocated %d times the body", times)
		}
		if err != nil {
			return err
		}
		return c.SendString(key)
	})

	app.Handler()(&request)
	if got := string(request.Response.Body()); got != "o:1" {
		t.Errorf("got %q, want the key o:1", got)
	}
}
