package ginlock_test

import (
	"context"
	"io"
	"net/http"
	"reflect"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	leakcheck.Main(m)
}

var adapter = onEngine(func(*gin.Engine) {})

var engines = map[string]func(*gin.Engine){
	"default":            func(*gin.Engine) {},
	"UseRawPath":         func(e *gin.Engine) { e.UseRawPath = true },
	"UseEscapedPath":     func(e *gin.Engine) { useEscapedPath(e) },
	"raw, undecoded":     func(e *gin.Engine) { e.UseRawPath, e.UnescapePathValues = true, false },
	"escaped, undecoded": func(e *gin.Engine) { useEscapedPath(e); e.UnescapePathValues = false },
	"RemoveExtraSlash":   func(e *gin.Engine) { e.RemoveExtraSlash, e.UseRawPath = true, true },
}

// escapedPath is an option that gin has had since 1.12; before, it is none.
func escapedPath(e *gin.Engine) reflect.Value {
	return reflect.ValueOf(e).Elem().FieldByName("UseEscapedPath")
}

func useEscapedPath(e *gin.Engine) {
	if option := escapedPath(e); option.IsValid() {
		option.SetBool(true)
	}
}

func onEngine(set func(*gin.Engine)) adaptertest.HTTP {
	probe := gin.New()
	set(probe)
	escaped := escapedPath(probe)
	return adaptertest.HTTP{
		ReadsPlusAsSpace: (probe.UseRawPath || escaped.IsValid() && escaped.Bool()) && probe.UnescapePathValues,
		Mount: func(_ *testing.T, routes ...adaptertest.Route) http.Handler {
			engine := gin.New()
			set(engine)
			return mount(engine, routes)
		},
		Levels: []adaptertest.Level{adaptertest.AtRoute, adaptertest.AtGroup, adaptertest.AtRouter},
	}
}

var keys = adaptertest.Keys[ginlock.KeyFunc]{
	Param: ginlock.Param, Query: ginlock.Query, Header: ginlock.Header, Cookie: ginlock.Cookie,
	Form: ginlock.Form, JSON: ginlock.JSON, BodyHash: ginlock.BodyHash, Named: ginlock.Named, Join: ginlock.Join,
	Int: ginlock.Int, UUID: ginlock.UUID, JSONHash: ginlock.JSONHash, Optional: ginlock.Optional,
	Custom: func(key func(*http.Request) (string, error)) ginlock.KeyFunc {
		return func(c *gin.Context) (string, error) { return key(c.Request) }
	},
}

func mount(engine *gin.Engine, routes []adaptertest.Route) http.Handler {
	engine.Use(gin.CustomRecoveryWithWriter(io.Discard, func(c *gin.Context, _ any) {
		c.AbortWithStatus(http.StatusInternalServerError)
	}))
	for _, r := range routes {
		lock := ginlock.By(keys.Make(r.Key), options.Make(r.Options)...)
		handler := func(c *gin.Context) {
			c.Request = c.Request.WithContext(context.WithValue(c.Request.Context(), contextKey{}, c))
			if err := r.Handler(c.Writer, c.Request); err != nil {
				_ = c.Error(err)
			}
		}
		switch r.Level {
		case adaptertest.AtRouter:
			engine.Use(lock)
			engine.Handle(r.Method, r.Path, handler)
		case adaptertest.AtGroup:
			engine.Group("/g", lock).Handle(r.Method, r.Path[len("/g"):], handler)
		default:
			engine.Handle(r.Method, r.Path, lock, handler)
		}
	}
	return engine
}

var options = adaptertest.OptionSet[ginlock.Option]{
	Locker: ginlock.WithLocker, Acquire: ginlock.WithAcquire, Cooldown: ginlock.WithCooldown, RetryAfter: ginlock.WithRetryAfter,
	Replay: ginlock.WithReplay, MaxReplay: ginlock.WithMaxReplay, Detached: ginlock.WithDetached,
	PerRoute: ginlock.WithPerRoute, MaxBody: ginlock.WithMaxBody, AllowDegraded: ginlock.WithAllowDegraded,
	Skipper: func(skip func(*http.Request) bool) ginlock.Option {
		return ginlock.WithSkipper(func(c *gin.Context) bool { return skip(c.Request) })
	},
	ErrorHandler: func(handle func(http.ResponseWriter, *http.Request, error)) ginlock.Option {
		return ginlock.WithErrorHandler(func(c *gin.Context, err error) { handle(c.Writer, c.Request, err) })
	},
	Success: func(ok func(int) bool) ginlock.Option {
		return ginlock.WithSuccess(func(c *gin.Context) bool { return ok(c.Writer.Status()) })
	},
}

// An adapter links no other framework.
func TestLinks(t *testing.T) {
	adaptertest.WantNoLinks(t, adaptertest.Echo, adaptertest.Chi, adaptertest.GRPC,
		adaptertest.OpenTelemetry, adaptertest.Breaker, adaptertest.Miniredis, "testing")
}

var api = adaptertest.Idempotency[ginlock.KeyFunc, ginlock.Option, gin.HandlerFunc]{
	Keys: keys, Options: options, By: ginlock.By, Idempotency: ginlock.Idempotency, Optional: ginlock.Optional,
	WithFailOpen: ginlock.WithFailOpen, WithReplayHeader: ginlock.WithReplayHeader, WithFingerprint: ginlock.WithFingerprint,
	WithoutFingerprint: ginlock.WithoutFingerprint, ByParam: ginlock.ByParam,
	Mount: func(middlewares []gin.HandlerFunc, handle func(adaptertest.Handling) error) http.Handler {
		engine := gin.New()
		mount(engine, nil)
		engine.Use(func(c *gin.Context) { c.Set("writer", c.Writer) })
		engine.Use(middlewares...)
		engine.Any("/o/:id", func(c *gin.Context) {
			err := handle(adaptertest.Handling{
				W: c.Writer, R: c.Request, IsWriterWrapped: c.Writer != c.MustGet("writer"),
				MarkFailed: func() { ginlock.MarkFailed(c) },
				MarkDone:   func() { ginlock.MarkDone(c) },
			})
			if err != nil {
				_ = c.Error(err)
			}
		})
		return engine
	},
}

func keyOf(link adaptertest.Link) ginlock.KeyFunc {
	if link.IsKeyless {
		return ginlock.Optional(ginlock.Header("Absent"))
	}
	return ginlock.Param("id")
}

func mountChain(chain []adaptertest.Link) http.Handler {
	engine := gin.New()
	mount(engine, nil)
	engine.Use(func(c *gin.Context) {
		c.Next()
		if len(c.Errors) > 0 && !c.Writer.Written() {
			c.String(http.StatusInternalServerError, "failed")
		}
	})

	var handlers []gin.HandlerFunc
	for _, link := range chain {
		if link.Step == nil {
			handlers = append(handlers, ginlock.By(keyOf(link), options.Make(link.Lock)...))
		} else {
			handlers = append(handlers, func(c *gin.Context) { link.Step(actionsOf(c)) })
		}
	}
	engine.POST("/:id", handlers...)
	return engine
}

func actionsOf(c *gin.Context) adaptertest.Actions {
	return adaptertest.Actions{
		Next: c.Next, Self: c, Writer: c.Writer, NoteStatus: c.Status, NoContent: c.Status, Abort: c.Abort,
		Context:    func() context.Context { return c.Request.Context() },
		SetContext: func(ctx context.Context) { c.Request = c.Request.WithContext(ctx) },
		JSON:       func(status int) { c.JSON(status, "body") },
		Error:      func(err error) { _ = c.Error(err) },
		DropErrors: func() { c.Errors = nil },
		MarkDone:   func() { ginlock.MarkDone(c) },
		MarkFailed: func() { ginlock.MarkFailed(c) },

		Request:       func() *http.Request { return c.Request },
		CurrentWriter: func() http.ResponseWriter { return c.Writer },
		Lease:         func() (*core.Lease, bool) { return ginlock.Lease(c) },
		Text:          func(status int) { c.String(status, "body") },
		Errors: func() (errs []error) {
			for _, err := range c.Errors {
				errs = append(errs, err)
			}
			return errs
		},
	}
}

func withRefusingLocker(err error) ginlock.Option {
	return ginlock.WithLocker(adaptertest.RefusingLocker(err))
}
