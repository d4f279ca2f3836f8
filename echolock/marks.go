package echolock

import (
	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/internal/admit"
)

// MarkFailed makes the request a failure, whatever its status and [WithSuccess] say. Nothing is stored
// and the key is freed, so a retry runs the handler again. Use it for a failure that is sent with 200.
//
// Like [MarkDone] it reaches every lock around the handler, and does nothing outside of one. Some
// middlewares hide a failure from the lock; see the [rare cases].
//
// [rare cases]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#marks
func MarkFailed(c echo.Context) { admit.MarkFailed(c.Request().Context()) }

// MarkDone records that the work of the request is done, so that [WithReplay] or [WithCooldown] keeps
// the key whatever follows, even a panic. A retry gets the stored response if that was a success and
// [MarkFailed] was not called. Otherwise it is rejected as completed.
//
// Call it after the commit, and only when the whole request is done. The mark is kept in memory until
// the handler returns, so it does not survive a crash; package sqllock covers that.
//
// It reaches every lock around the handler. It does nothing outside of one, or after the middleware
// has returned. Code that has only the request's context calls httplock.MarkDone. See also the
// [rare cases].
//
// [rare cases]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#marks
func MarkDone(c echo.Context) { admit.MarkDone(c.Request().Context()) }
