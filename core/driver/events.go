package driver

import "time"

// Reporter is a [Backend] that produces events between calls. Each engine calls Report once. The
// backend must call notify in order, without holding a lock, and with a [Lost], a [Degraded], a
// [Forgotten], a [BreakerEvent] or a [ClockOffset].
type Reporter interface {
	Report(notify func(event any))
}

// Subscriber is a [Reporter] whose subscriptions can be canceled, so that a long-lived backend does
// not accumulate closed engines. The engine prefers Subscribe to Report, and calls cancel once,
// before it closes the backend. notify may be called after cancel.
type Subscriber interface {
	Subscribe(notify func(event any)) (cancel func())
}

// Lost reports that a hold ended without being released.
type Lost struct {
	Key    Key
	Owner  string
	Reason string // one of the Reason constants
	Err    error  // an ErrLost
}

// The reasons for which a lease is lost. They appear in [Lost.Reason], logs and metrics.
const (
	ReasonExpired     = "expired"     // it was not renewed before its deadline
	ReasonUnavailable = "unavailable" // the backend was unreachable until the deadline
	ReasonDeleted     = "deleted"     // its key disappeared from the backend
	ReasonTaken       = "taken"       // another owner holds its key
	ReasonForced      = "forced"      // ForceRelease was called on this engine
	ReasonDenied      = "denied"      // the server denied the release
	ReasonClosed      = "closed"      // it was still held when Close ran out of time
)

// Degraded reports that a hold continues, although other processes may have held its key too.
type Degraded struct {
	Key    Key
	Owner  string
	Reason string // as in Grant.Degraded
}

// Forgotten reports that the backend has dropped its local copy of a completion for which it returned
// [ErrLater], because it has stored the completion or lacks the memory. The engine drops its own copy
// and stops repeating the Release.
type Forgotten struct {
	Key   Key
	Owner string
}

// BreakerEvent reports a state change of the circuit breaker for one node of a backend.
type BreakerEvent struct {
	Backend  string
	Node     string // as named by Sharded; empty if there is only one node
	From, To string // Breaker constants; From is empty for the initial state
	At       time.Time
	Err      error // the latest failure; nil if To is BreakerClosed
}

// The states of a circuit breaker, as they appear in a [BreakerEvent].
const (
	BreakerClosed   = "closed"
	BreakerOpen     = "open"
	BreakerHalfOpen = "half-open"
)

// ClockOffset reports how far a node's clock is ahead of this process's clock (negative if it is
// behind). It is accurate to half a round trip.
type ClockOffset struct {
	Backend, Node string
	Offset        time.Duration
}
