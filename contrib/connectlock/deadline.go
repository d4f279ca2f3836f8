package connectlock

import (
	"context"
	"math"
	"strconv"
	"time"

	"connectrpc.com/connect"
)

// A call is assumed to reach the interceptor within half of its timeout, clamped to these bounds.
const (
	minArrivalTime = 500 * time.Millisecond
	maxArrivalTime = 5 * time.Second
)

// clientDeadline returns the deadline of ctx if it is the client's timeout.
//
// connect adds that timeout to the context before it reads the body, and does not tell interceptors
// when. If the deadline is the client's, the time that is missing from the timeout was spent on the
// body and in outer interceptors. If much more is missing, the server has set an earlier deadline.
// Doubtful cases count as the client's: ignoring a deadline delays a call, but ending a handler
// halfway can repeat a payment.
func clientDeadline(ctx context.Context) time.Time {
	deadline, hasDeadline := ctx.Deadline()
	timeout, hasTimeout := callOf(ctx).timeout()
	if !hasDeadline || !hasTimeout {
		return time.Time{}
	}

	// This is negative if an outer lock has detached the call and the server has set a later deadline.
	missing := timeout - time.Until(deadline)
	if missing < 0 || missing > min(max(timeout/2, minArrivalTime), maxArrivalTime) {
		return time.Time{}
	}
	return deadline
}

var grpcTimeoutUnits = map[byte]time.Duration{
	'H': time.Hour, 'M': time.Minute, 'S': time.Second,
	'm': time.Millisecond, 'u': time.Microsecond, 'n': time.Nanosecond,
}

// timeout returns the timeout in the header of the call's protocol. connect has already rejected a
// malformed one.
func (c incomingCall) timeout() (time.Duration, bool) {
	number, unit := c.header.Get("Connect-Timeout-Ms"), time.Millisecond
	if c.protocol != connect.ProtocolConnect {
		value := c.header.Get("Grpc-Timeout")
		if value == "" {
			return 0, false
		}
		number, unit = value[:len(value)-1], grpcTimeoutUnits[value[len(value)-1]]
	}

	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || unit == 0 || n > math.MaxInt64/int64(unit) {
		return 0, false
	}
	return time.Duration(n) * unit, true
}
