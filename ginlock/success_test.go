package ginlock_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestSuccess(t *testing.T) { adaptertest.RunSuccess(t, "gin", mountChain) }

func TestKeylessContext(t *testing.T) { adaptertest.RunKeylessContext(t, mountChain) }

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
	}
}
