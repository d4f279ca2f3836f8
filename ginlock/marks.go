package ginlock

import (
	"context"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/admit"
)

// MarkFailed makes the request a failure, whatever its status and [WithSuccess] say. Nothing is stored
// and the key is freed, so a retry runs the handler again. Use it for a failure that is sent with 200.
//
// Like [MarkDone] it reaches every lock around the handler, and does nothing outside of one. Some
// middlewares hide a failure from the lock; see the [rare cases].
//
// [rare cases]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#marks
func MarkFailed(ctx context.Context) { admit.MarkFailed(ctx) }

// MarkDone records that the work of the request is done, so that [WithReplay] or [WithCooldown] keeps
// the key whatever follows, even a panic. A retry gets the stored response if that was a success and
// [MarkFailed] was not called. Otherwise it is rejected as completed.
//
// Call it after the commit, and only when the whole request is done. The mark is kept in memory until
// the handler returns, so it does not survive a crash; package sqllock covers that.
//
// It reaches every lock around the handler. It does nothing outside of one, or after the middleware
// has returned. ctx may be the request's context, the *gin.Context, or derived from either. See also
// the [rare cases].
//
// [rare cases]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#marks
func MarkDone(ctx context.Context) { admit.MarkDone(ctx) }

func init() {
	admit.RegisterUnwrapper(requestContext)
	admit.RegisterUnwrapper(lockContext)
}

// requestContext returns the request's context if ctx is derived from c. Service code often gets c as
// its context, which hides the request's unless the engine has ContextWithFallback.
func requestContext(ctx context.Context) context.Context {
	if r, _ := ctx.Value(gin.ContextRequestKey).(*http.Request); r != nil {
		return r.Context()
	}
	return nil
}

// lockContext returns the context of the innermost lock if ctx is derived from c. A middleware may have
// derived the request's context from c too, and then only the writer still leads to the lock. A value
// in c.Keys would cost every request a map.
func lockContext(ctx context.Context) context.Context {
	c, _ := ctx.Value(gin.ContextKey).(*gin.Context)
	if c == nil {
		return nil
	}

	for w := http.ResponseWriter(c.Writer); ; {
		switch current := w.(type) {
		case *writer:
			return current.ctx
		case interface{ Unwrap() http.ResponseWriter }:
			w = current.Unwrap()
		default:
			return nil
		}
	}
}
