// Package errcause labels the failures that latchkit finds itself, and that therefore have no
// server's reply or network error to identify them. Package otellock exports the label, because the
// text of an error may quote a key.
package errcause

import "errors"

// A Cause says in fixed words why a backend call failed.
type Cause string

// The causes.
const (
	NoReply         Cause = "no reply"
	BusyConnections Cause = "connections busy"
	FewReplicas     Cause = "too few replicas"
	MasterFailed    Cause = "master failed"
	BreakerOpen     Cause = "circuit breaker open"
)

// Mark returns an error that has the text of err, matches what err matches, and has the cause c.
func (c Cause) Mark(err error) error { return &markedError{err, c} }

// Of returns the cause of the first marked error in err's tree, or "".
func Of(err error) Cause {
	var marked *markedError
	if errors.As(err, &marked) {
		return marked.cause
	}
	return ""
}

type markedError struct {
	error
	cause Cause
}

func (e *markedError) Unwrap() error { return e.error }
