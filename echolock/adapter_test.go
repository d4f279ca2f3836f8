package echolock_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

var adapter = adaptertest.HTTP{
	Mount:  mount,
	Levels: []adaptertest.Level{adaptertest.AtRoute, adaptertest.AtGroup, adaptertest.AtRouter},
}

var keys = adaptertest.Keys[echolock.KeyFunc]{
	Param: echolock.Param, Query: echolock.Query, Header: echolock.Header, Cookie: echolock.Cookie,
	Form: echolock.Form, JSON: echolock.JSON, BodyHash: echolock.BodyHash, Named: echolock.Named, Join: echolock.Join,
	Int: echolock.Int, UUID: echolock.UUID, JSONHash: echolock.JSONHash, Optional: echolock.Optional,
	Custom: func(key func(*http.Request) (string, error)) echolock.KeyFunc {
		return func(c echo.Context) (string, error) { return key(c.Request()) }
	},
}

func mount(_ *testing.T, routes ...adaptertest.Route) http.Handler {
	e := echo.New()
	e.Use(recoverPanics)
	for _, r := range routes {
		lock := echolock.By(keys.Make(r.Key), options.Make(r.Options)...)
		handler := func(c echo.Context) error {
			c.SetRequest(c.Request().WithContext(context.WithValue(c.Request().Context(), contextKey{}, c)))
			return r.Handler(c.Response(), c.Request())
		}
		switch r.Level {
		case adaptertest.AtRouter:
			e.Use(lock)
			e.Add(r.Method, r.Path, handler)
		case adaptertest.AtGroup:
			e.Group("/g", lock).Add(r.Method, r.Path[len("/g"):], handler)
		default:
			e.Add(r.Method, r.Path, handler, lock)
		}
	}
	return e
}

// recoverPanics stands for echo's own recovery.
func recoverPanics(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) (err error) {
		defer func() {
			if recover() != nil {
				err = echo.ErrInternalServerError
			}
		}()
		return next(c)
	}
}

var options = adaptertest.OptionSet[echolock.Option]{
	Locker: echolock.WithLocker, Acquire: echolock.WithAcquire, Cooldown: echolock.WithCooldown, RetryAfter: echolock.WithRetryAfter,
	Replay: echolock.WithReplay, MaxReplay: echolock.WithMaxReplay, Detached: echolock.WithDetached,
	PerRoute: echolock.WithPerRoute, MaxBody: echolock.WithMaxBody, AllowDegraded: echolock.WithAllowDegraded,
	Skipper: func(skip func(*http.Request) bool) echolock.Option {
		return echolock.WithSkipper(func(c echo.Context) bool { return skip(c.Request()) })
	},
	ErrorHandler: func(handle func(http.ResponseWriter, *http.Request, error)) echolock.Option {
		return echolock.WithErrorHandler(func(c echo.Context, err error) error {
			handle(c.Response(), c.Request(), err)
			return nil
		})
	},
	Success: func(ok func(int) bool) echolock.Option {
		return echolock.WithSuccess(func(c echo.Context, _ error) bool { return ok(c.Response().Status) })
	},
}

// An adapter links no other framework.
func TestLinks(t *testing.T) {
	adaptertest.WantNoLinks(t, adaptertest.Gin, adaptertest.Protobuf, adaptertest.Chi, adaptertest.GRPC,
		adaptertest.OpenTelemetry, adaptertest.Breaker, adaptertest.Miniredis, "testing")
}

var api = adaptertest.Idempotency[echolock.KeyFunc, echolock.Option, echo.MiddlewareFunc]{
	Keys: keys, Options: options, By: echolock.By, Idempotency: echolock.Idempotency, Optional: echolock.Optional,
	WithFailOpen: echolock.WithFailOpen, WithReplayHeader: echolock.WithReplayHeader, WithFingerprint: echolock.WithFingerprint,
	WithoutFingerprint: echolock.WithoutFingerprint, ByParam: echolock.ByParam,
	Mount: func(middlewares []echo.MiddlewareFunc, handle func(adaptertest.Handling) error) http.Handler {
		e := echo.New()
		e.Use(recoverPanics, func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				c.Set("writer", c.Response().Writer)
				return next(c)
			}
		})
		e.Use(middlewares...)
		e.Any("/o/:id", func(c echo.Context) error {
			return handle(adaptertest.Handling{
				W: c.Response(), R: c.Request(), IsWriterWrapped: c.Response().Writer != c.Get("writer"),
				MarkFailed: func() { echolock.MarkFailed(c) },
				MarkDone:   func() { echolock.MarkDone(c) },
			})
		})
		return e
	},
}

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

				Request:       c.Request,
				CurrentWriter: func() http.ResponseWriter { return c.Response().Writer },
				Lease:         func() (*core.Lease, bool) { return echolock.Lease(c) },
				Text:          func(status int) { err = c.String(status, "body") },
				Errors:        func() []error { return []error{err} },
			})
			return err
		}
	}
}

func withKeyRecorder(key *string) echolock.Option {
	return echolock.WithLocker(adaptertest.RecordingLocker(key))
}

func withRefusingLocker(err error) echolock.Option {
	return echolock.WithLocker(adaptertest.RefusingLocker(err))
}

func ok(c echo.Context) error { return c.NoContent(http.StatusOK) }
