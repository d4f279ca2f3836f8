package ginlock_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// Every rejection gets a response. Server errors are also in c.Errors, for a logging middleware.
func TestRejection_ErrorMiddleware(t *testing.T) {
	render := func(c *gin.Context) {
		c.Next()
		var refusal *httplock.Refusal
		if len(c.Errors) > 0 && !errors.As(c.Errors.Last(), &refusal) || (len(c.Errors) > 0) != (c.Writer.Status() >= 500) {
			t.Errorf("status %d: c.Errors has %v, want a Refusal last for a server error, and nothing otherwise", c.Writer.Status(), c.Errors)
		}
		if len(c.Errors) > 0 && !c.Writer.Written() {
			c.JSON(-1, gin.H{"mine": true})
		}
	}
	for _, q := range []struct {
		err    error
		status int
		body   string
	}{
		{&core.NotAcquiredError{Key: "id:1"}, http.StatusConflict, `"type"`},
		{core.ErrUnavailable, http.StatusServiceUnavailable, `"type"`},
		{core.ErrConflict, http.StatusInternalServerError, `"type"`},
	} {
		engine := gin.New()
		engine.POST("/o/:id", render, ginlock.ByParam("id", withRefusingLocker(q.err)), func(*gin.Context) { t.Error("the handler has run") })
		w := adaptertest.Post(engine, "/o/1", "")
		if body := w.Body.String(); w.Code != q.status || !strings.Contains(body, q.body) || strings.Count(body, "{") != 1 {
			t.Errorf("%v: got %d %s, want %d and one JSON object with %s", q.err, w.Code, body, q.status, q.body)
		}
	}
}

func TestRejection_ErrorHandlerIsAborted(t *testing.T) {
	engine := gin.New()
	engine.POST("/o/:id", ginlock.ByParam("id", withRefusingLocker(core.ErrUnavailable), ginlock.WithErrorHandler(func(c *gin.Context, err error) {
		if !c.IsAborted() || !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("the error handler has aborted %v and the error %v, want true and ErrUnavailable", c.IsAborted(), err)
		}
		c.String(-1, "mine")
	})), func(*gin.Context) { t.Error("the handler has run") })
	if w := adaptertest.Post(engine, "/o/1", ""); w.Code != http.StatusServiceUnavailable || w.Body.String() != "mine" {
		t.Errorf("got %d %s, want 503 with the error handler's body", w.Code, w.Body)
	}
}
