package echo5lock_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

var adapter = adaptertest.HTTP{
	Mount:  mount,
	Levels: []adaptertest.Level{adaptertest.AtRoute, adaptertest.AtGroup, adaptertest.AtRouter},
}

var keys = adaptertest.Keys[echo5lock.KeyFunc]{
	Param: echo5lock.Param, Query: echo5lock.Query, Header: echo5lock.Header, Cookie: echo5lock.Cookie,
	Form: echo5lock.Form, JSON: echo5lock.JSON, BodyHash: echo5lock.BodyHash, Named: echo5lock.Named, Join: echo5lock.Join,
	Int: echo5lock.Int, UUID: echo5lock.UUID, JSONHash: echo5lock.JSONHash, Optional: echo5lock.Optional,
	Custom: func(key func(*http.Request) (string, error)) echo5lock.KeyFunc {
		return func(c *echo.Context) (string, error) { return key(c.Request()) }
	},
}

func mount(_ *testing.T, routes ...adaptertest.Route) http.Handler {
	e := echo.New()
	e.Use(recoverPanics)
	for _, r := range routes {
		lock := echo5lock.By(keys.Make(r.Key), options.Make(r.Options)...)
		handler := func(c *echo.Context) error {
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
	return func(c *echo.Context) (err error) {
		defer func() {
			if recover() != nil {
				err = echo.ErrInternalServerError
			}
		}()
		return next(c)
	}
}

var options = adaptertest.OptionSet[echo5lock.Option]{
	Locker: echo5lock.WithLocker, Acquire: echo5lock.WithAcquire, Cooldown: echo5lock.WithCooldown, RetryAfter: echo5lock.WithRetryAfter,
	Replay: echo5lock.WithReplay, MaxReplay: echo5lock.WithMaxReplay, Detached: echo5lock.WithDetached,
	PerRoute: echo5lock.WithPerRoute, MaxBody: echo5lock.WithMaxBody, AllowDegraded: echo5lock.WithAllowDegraded,
	Skipper: func(skip func(*http.Request) bool) echo5lock.Option {
		return echo5lock.WithSkipper(func(c *echo.Context) bool { return skip(c.Request()) })
	},
	ErrorHandler: func(handle func(http.ResponseWriter, *http.Request, error)) echo5lock.Option {
		return echo5lock.WithErrorHandler(func(c *echo.Context, err error) error {
			handle(c.Response(), c.Request(), err)
			return nil
		})
	},
	Success: func(ok func(int) bool) echo5lock.Option {
		return echo5lock.WithSuccess(func(c *echo.Context, err error) bool {
			_, status := echo.ResolveResponseStatus(c.Response(), err)
			return ok(status)
		})
	},
}

// An adapter links no other framework.
func TestLinks(t *testing.T) {
	adaptertest.WantNoLinks(t, adaptertest.Gin, adaptertest.Protobuf, adaptertest.Chi, adaptertest.GRPC,
		adaptertest.OpenTelemetry, adaptertest.Breaker, adaptertest.Miniredis, "testing")
}

var api = adaptertest.Idempotency[echo5lock.KeyFunc, echo5lock.Option, echo.MiddlewareFunc]{
	Keys: keys, Options: options, By: echo5lock.By, Idempotency: echo5lock.Idempotency, Optional: echo5lock.Optional,
	WithFailOpen: echo5lock.WithFailOpen, WithReplayHeader: echo5lock.WithReplayHeader, WithFingerprint: echo5lock.WithFingerprint,
	WithoutFingerprint: echo5lock.WithoutFingerprint, ByParam: echo5lock.ByParam,
	Mount: func(middlewares []echo.MiddlewareFunc, handle func(adaptertest.Handling) error) http.Handler {
		e := echo.New()
		e.Use(recoverPanics, func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c *echo.Context) error {
				c.Set("writer", c.Response())
				return next(c)
			}
		})
		e.Use(middlewares...)
		e.Any("/o/:id", func(c *echo.Context) error {
			return handle(adaptertest.Handling{
				W: c.Response(), R: c.Request(), IsWriterWrapped: c.Response() != c.Get("writer"),
				MarkFailed: func() { echo5lock.MarkFailed(c) },
				MarkDone:   func() { echo5lock.MarkDone(c) },
			})
		})
		return e
	},
}

func keyOf(link adaptertest.Link) echo5lock.KeyFunc {
	if link.IsKeyless {
		return echo5lock.Optional(echo5lock.Header("Absent"))
	}
	return echo5lock.Param("id")
}

func mountChain(chain []adaptertest.Link) http.Handler {
	middlewares := []echo.MiddlewareFunc{recoverPanics}
	for _, link := range chain {
		if link.Step == nil {
			middlewares = append(middlewares, echo5lock.By(keyOf(link), options.Make(link.Lock)...))
		} else {
			middlewares = append(middlewares, asMiddleware(link.Step))
		}
	}

	e := echo.New()
	e.POST("/:id", func(*echo.Context) error { return nil }, middlewares...)
	return e
}

func asMiddleware(step func(adaptertest.Actions)) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) (err error) {
			response, _ := echo.UnwrapResponse(c.Response())
			step(adaptertest.Actions{
				Next:       func() { err = next(c) },
				Context:    func() context.Context { return c.Request().Context() },
				SetContext: func(ctx context.Context) { c.SetRequest(c.Request().WithContext(ctx)) },
				Writer:     c.Response(),
				SetWriter:  c.SetResponse,
				NoteStatus: func(status int) { response.Status = status },
				NoContent:  func(status int) { err = c.NoContent(status) },
				JSON:       func(status int) { err = c.JSON(status, "body") },
				Error:      func(failure error) { err = failure },
				MarkDone:   func() { echo5lock.MarkDone(c) },
				MarkFailed: func() { echo5lock.MarkFailed(c) },

				Request:       c.Request,
				CurrentWriter: c.Response,
				Lease:         func() (*core.Lease, bool) { return echo5lock.Lease(c) },
				Text:          func(status int) { err = c.String(status, "body") },
				Errors:        func() []error { return []error{err} },
			})
			return err
		}
	}
}

func withKeyRecorder(key *string) echo5lock.Option {
	return echo5lock.WithLocker(adaptertest.RecordingLocker(key))
}

func withRefusingLocker(err error) echo5lock.Option {
	return echo5lock.WithLocker(adaptertest.RefusingLocker(err))
}

func ok(c *echo.Context) error { return c.NoContent(http.StatusOK) }
