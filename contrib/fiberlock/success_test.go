package fiberlock_test

import (
	"net/http"
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestSuccess(t *testing.T) { adaptertest.RunSuccess(t, "fiber", mountChain) }

func TestKeylessContext(t *testing.T) { adaptertest.RunKeylessContext(t, mountChain) }

func keyOf(link adaptertest.Link) fiberlock.KeyFunc {
	if link.IsKeyless {
		return fiberlock.Optional(fiberlock.Header("Absent"))
	}
	return fiberlock.Param("id")
}

func mountChain(chain []adaptertest.Link) http.Handler {
	app := newApp(fiber.Config{})
	for _, link := range chain {
		if link.Step == nil {
			app.Post("/:id", fiberlock.By(keyOf(link), options.Make(link.Lock)...))
		} else {
			app.Post("/:id", asHandler(link.Step))
		}
	}
	return asHTTP(app)
}

func asHandler(step func(adaptertest.Actions)) fiber.Handler {
	return func(c fiber.Ctx) (err error) {
		step(adaptertest.Actions{
			Context: c.Context, SetContext: c.SetContext, Self: c,
			Next:       func() { err = c.Next() },
			NoteStatus: func(status int) { c.Status(status) },
			NoContent:  func(status int) { c.Status(status) },
			JSON:       func(status int) { err = c.Status(status).JSON("body") },
			Error:      func(failure error) { err = failure },
			MarkDone:   func() { fiberlock.MarkDone(c) },
			MarkFailed: func() { fiberlock.MarkFailed(c) },
		})
		return err
	}
}
