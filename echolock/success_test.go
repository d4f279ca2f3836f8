package echolock_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestSuccess(t *testing.T) { adaptertest.SuccessCases.RunHTTP(t, adapter) }

func TestSuccess_Marks(t *testing.T) { api.RunMarks(t) }

func TestSuccess_Rule(t *testing.T) { adaptertest.RunSuccess(t, "echo4", mountChain) }

func keyOf(link adaptertest.Link) echolock.KeyFunc {
	if link.IsKeyless {
		return echolock.Optional(echolock.Header("Absent"))
	}
	return echolock.Param("id")
}

func mountChain(chain []adaptertest.Link) http.Handler {
	middlewares := []echo.MiddlewareFunc{recoverPanics}
	for _, link := range chain {
		if link.Step == nil {
			middlewares = append(middlewares, echolock.By(keyOf(link), options.Make(link.Lock)...))
		} else {
			middlewares = append(middlewares, asMiddleware(link.Step))
		}
	}

	e := echo.New()
	e.POST("/:id", func(echo.Context) error { return nil }, middlewares...)
	return e
}

func asMiddleware(step func(adaptertest.Actions)) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) (err error) {
			step(adaptertest.Actions{
				Next:       func() { err = next(c) },
				Context:    func() context.Context { return c.Request().Context() },
				SetContext: func(ctx context.Context) { c.SetRequest(c.Request().WithContext(ctx)) },
				Writer:     c.Response().Writer,
				SetWriter:  func(w http.ResponseWriter) { c.Response().Writer = w },
				NoteStatus: func(status int) { c.Response().Status = status },
				NoContent:  func(status int) { err = c.NoContent(status) },
				JSON:       func(status int) { err = c.JSON(status, "body") },
				Error:      func(failure error) { err = failure },
				MarkDone:   func() { echolock.MarkDone(c) },
				MarkFailed: func() { echolock.MarkFailed(c) },
			})
			return err
		}
	}
}
