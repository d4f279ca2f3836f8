package stacks_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"github.com/latchkit/latchkit/echolock"
)

var echoFramework = framework{name: "echo", stacks: []stack{
	{name: "plain", allClients: true, start: startEcho(nil)},
	{name: "gzip", start: startEcho(nil, middleware.Gzip())},
	{name: "request ID and CORS", start: startEcho(nil, middleware.RequestID(), echoCORS)},
	{name: "everything", allClients: true, start: startEcho(nil, middleware.RequestID(), echoCORS,
		middleware.BodyLimit("1K"), middleware.GzipWithConfig(middleware.GzipConfig{Level: 1, MinLength: 10}))},
	{name: "ContextTimeout", timeout: deadlineOnly, start: startEcho(nil, echoContextTimeout)},
	{name: "TimeoutHandler", timeout: deadlineAndEarly, start: startEcho(timeoutHandler, middleware.RequestID())},
}}

var echoCORS = middleware.CORSWithConfig(middleware.CORSConfig{AllowOrigins: origins})

func echoContextTimeout(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error { return middleware.ContextTimeout(timeoutOf(c.Request()))(next)(c) }
}

func startEcho(around func(http.Handler) http.Handler, middlewares ...echo.MiddlewareFunc) func(*testing.T, *service) string {
	return func(t *testing.T, s *service) string {
		e := echo.New()
		e.Logger.SetOutput(io.Discard)
		e.Use(middleware.RecoverWithConfig(middleware.RecoverConfig{DisablePrintStack: true}))
		e.Use(middlewares...)

		handle := func(c echo.Context) error {
			return respondInEcho(s.work(c.Request().Context(), c.Request().URL.Path), c)
		}
		key, locker := echolock.Param("id"), echolock.WithLocker(s.locks)
		e.POST("/unlocked/:id", handle)
		e.POST("/cooldown/:id", handle, echolock.By(key, locker, echolock.WithCooldown(time.Hour)))
		e.POST("/replay/:id", handle, echolock.By(key, locker, echolock.WithReplay(time.Hour)))

		if around != nil {
			return s.serve(t, around(e))
		}
		return s.serve(t, e)
	}
}

func respondInEcho(tr *trial, c echo.Context) error {
	saveSession(c.Response(), c.Request())

	switch tr.style.name {
	case "JSON":
		return c.JSON(http.StatusCreated, order)
	case "bare 200":
		return c.NoContent(http.StatusOK)
	case "303":
		return c.Redirect(http.StatusSeeOther, "/orders/42")
	case "file":
		return c.File(tr.file)
	case "half a stream and an error":
		writeRows(c.Response(), 2)
		return errDatabase
	case "error":
		return errDatabase
	default:
		tr.style.respond(tr.service, c.Response(), c.Request())
		return nil
	}
}
