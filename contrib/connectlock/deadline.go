package connectlock

import (
	"context"
	"time"

	"connectrpc.com/connect"
)

// clientDeadline returns the deadline of ctx if it may be the client's timeout.
//
// connect adds that timeout to the context before it reads the body, and does not tell interceptors
// when. An early deadline may therefore be the server's, or the client's after a slow upload. It counts
// as the client's, because ignoring a deadline only delays a call, while ending a handler halfway can
// repeat a payment. A deadline that was set after the first lock is certainly the server's.
func clientDeadline(ctx context.Context) time.Time {
	call := callOf(ctx)
	if deadline, _ := ctx.Deadline(); call.hasTimeout() && deadline.Equal(call.firstDeadline) {
		return deadline
	}
	return time.Time{}
}

// hasTimeout reports whether the request has the timeout header of its protocol.
func (c incomingCall) hasTimeout() bool {
	if c.protocol == connect.ProtocolConnect {
		return c.header.Get("Connect-Timeout-Ms") != ""
	}
	return c.header.Get("Grpc-Timeout") != ""
}
