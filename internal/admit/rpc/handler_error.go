package rpc

import (
	"context"

	"github.com/latchkit/latchkit/internal/admit"
)

// handlerGuard rejects calls on behalf of handlers. They share it, and so the rate of its log.
var handlerGuard = admit.Guard{ForHandlers: true}

// ErrorOf converts an error of latchkit that a handler has got under ctx. It returns nil for any
// other error.
func ErrorOf(ctx context.Context, err error) *Error {
	rejection := handlerGuard.RefuseHandlerError(ctx, err)
	if rejection == nil {
		return nil
	}
	return newError(ctx, rejection)
}
