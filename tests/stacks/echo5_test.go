package stacks_test

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/labstack/echo/v5"
	"github.com/labstack/echo/v5/middleware"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
)

var echo5Framework = framework{name: "echo5", ownStyles: echo5Styles, stacks: []stack{
	{name: "plain", allClients: true, start: startEcho5(nil)},
	{name: "gzip", start: startEcho5(nil, middleware.Gzip())},
	{name: "request ID and CORS", start: startEcho5(nil, middleware.RequestID(), echo5CORS)},
	{name: "everything", allClients: true, start: startEcho5(nil, middleware.RequestID(), echo5CORS,
		middleware.BodyLimit(1<<10), middleware.GzipWithConfig(middleware.GzipConfig{Level: 1, MinLength: 10}))},
	{name: "ContextTimeout", timeout: deadlineOnly, start: startEcho5(nil, echo5ContextTimeout)},
	{name: "TimeoutHandler", timeout: deadlineAndEarly, start: startEcho5(timeoutHandler, middleware.RequestID())},
}}

var echo5CORS = middleware.CORSWithConfig(middleware.CORSConfig{AllowOrigins: origins})

func echo5ContextTimeout(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c *echo.Context) error { return middleware.ContextTimeout(timeoutOf(c.Request()))(next)(c) }
}

func startEcho5(around func(http.Handler) http.Handler, middlewares ...echo.MiddlewareFunc) func(*testing.T, *service) string {
	return func(t *testing.T, s *service) string {
		e := echo.New()
		e.Logger = slog.New(slog.DiscardHandler)
		e.Use(middleware.RecoverWithConfig(middleware.RecoverConfig{DisablePrintStack: true}))
		e.Use(middlewares...)

		handle := func(c *echo.Context) error {
			return respondInEcho5(s.work(c.Request().Context(), c.Request().URL.Path), c)
		}
		key, locker := echo5lock.Param("id"), echo5lock.WithLocker(s.locks)
		e.POST("/unlocked/:id", handle)
		e.POST("/cooldown/:id", handle, echo5lock.By(key, locker, echo5lock.WithCooldown(time.Hour)))
		e.POST("/replay/:id", handle, echo5lock.By(key, locker, echo5lock.WithReplay(time.Hour)))

		if around != nil {
			return s.serve(t, around(e))
		}
		return s.serve(t, e)
	}
}

func respondInEcho5(tr *trial, c *echo.Context) error {
	saveSession(c.Response(), c.Request())

	switch tr.style.name {
	case "JSON":
		return c.JSON(http.StatusCreated, order)
	case "bare 200":
		return c.NoContent(http.StatusOK)
	case "303":
		return c.Redirect(http.StatusSeeOther, "/orders/42")
	case "file":
		return c.FileFS(filepath.Base(tr.file), os.DirFS(filepath.Dir(tr.file)))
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

// echo5Styles use the *echo.Response that lies below all writers.
var echo5Styles = []style{
	{name: "502 on the unwrapped response", outcome: failure, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		unwrapEcho5(w).Status = http.StatusBadGateway
		_, _ = io.WriteString(w, "failed")
	}},
	{name: "201 on the unwrapped response", outcome: replayed, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		unwrapEcho5(w).Status = http.StatusCreated
		_, _ = io.WriteString(w, "order 42 is paid")
	}},
	{name: "502 written to the unwrapped response", outcome: failure, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		unwrapEcho5(w).Status = http.StatusBadGateway
		_, _ = io.WriteString(unwrapEcho5(w), "failed")
	}},
	{name: "200 written to the unwrapped response", outcome: completed, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(unwrapEcho5(w), "paid")
	}},
}

func unwrapEcho5(w http.ResponseWriter) *echo.Response {
	response, err := echo.UnwrapResponse(w)
	if err != nil {
		panic(err)
	}
	return response
}

// Gzip sends a status without a body only when the lock has returned.
func TestEcho5Gzip_ErrorAfterBodilessSuccess(t *testing.T) {
	e := echo.New()
	e.Use(middleware.Gzip())
	e.POST("/:id", func(c *echo.Context) error {
		return errors.Join(c.NoContent(http.StatusAccepted), errDatabase)
	}, echo5lock.ByParam("id", echo5lock.WithLocker(locktest.New(t)), echo5lock.WithCooldown(time.Hour)))

	for _, want := range []int{http.StatusAccepted, http.StatusConflict} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/1", nil)
		r.Header.Set("Accept-Encoding", "gzip")
		if e.ServeHTTP(w, r); w.Code != want {
			t.Errorf("got %d, want %d", w.Code, want)
		}
	}
}
