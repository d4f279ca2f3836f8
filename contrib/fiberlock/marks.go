package fiberlock

import (
	"context"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/admit"
)

// MarkFailed makes the request a failure, whatever its status and [WithSuccess] say. Nothing is stored
// and the key is freed, so a retry runs the handler again. Use it for a failure that is sent with 200.
//
// Like [MarkDone] it reaches every lock around the handler, and does nothing outside of one.
func MarkFailed(c fiber.Ctx) { admit.MarkFailed(c.Context()) }

// MarkDone records that the work of the request is done, so that [WithReplay] or [WithCooldown] keeps
// the key whatever follows, even a panic. A retry gets the stored response if that was a success and
// [MarkFailed] was not called. Otherwise it is rejected as completed.
//
// Call it after the commit, and only when the whole request is done. The mark is kept in memory until
// the handler returns, so it does not survive a crash; package sqllock covers that.
//
// It reaches every lock around the handler. It does nothing outside of one, or after the middleware
// has returned. Code that has only a context, derived from c or c.Context(), calls httplock.MarkDone.
// See also the [rare cases].
//
// [rare cases]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#marks
func MarkDone(c fiber.Ctx) { admit.MarkDone(c.Context()) }

// fiberCtxKey is where c has itself, so that it can be found from a context that is derived from c or
// from c.RequestCtx().
type fiberCtxKey struct{}

// lockContextKey is where c has the context that a lock has set last. A middleware may replace that by
// one that is derived from c, and so hides it.
type lockContextKey struct{}

// setContext makes ctx, which has an admission, the context of c.
func setContext(ctx context.Context, c fiber.Ctx) {
	c.SetContext(ctx)
	c.RequestCtx().SetUserValue(fiberCtxKey{}, c)
	c.RequestCtx().SetUserValue(lockContextKey{}, ctx)
}

// Service code may get c as its context, which hides c.Context().
func init() {
	admit.RegisterUnwrapper(func(ctx context.Context) context.Context {
		if c, ok := ctx.Value(fiberCtxKey{}).(fiber.Ctx); ok {
			return c.Context()
		}
		return nil
	})
	admit.RegisterUnwrapper(func(ctx context.Context) context.Context {
		hidden, _ := ctx.Value(lockContextKey{}).(context.Context)
		return hidden
	})
}
