// Package tracetest provides a core.Tracer for tests of the note that is stored with a lock.
package tracetest

import (
	"context"

	"github.com/latchkit/latchkit/core"
)

// Note is a Tracer that stores its own value as the note of each lock, as otellock stores the trace
// of the request.
type Note string

// Request is a note in the format of otellock, and TraceID is its trace ID.
const (
	Request Note = "00-" + TraceID + "-00f067aa0ba902b7-01"
	TraceID      = "4bf92f3577b34da6a3ce929d0e0e4736"
)

// Note implements core.Noter.
func (n Note) Note(context.Context) string { return string(n) }

// The other methods of core.Tracer do nothing.

func (Note) AcquireStart(ctx context.Context, _ core.AcquireStart) context.Context { return ctx }
func (Note) AcquireEnd(context.Context, core.AcquireEnd) any                       { return nil }
func (Note) WaitStart(context.Context, string)                                     {}
func (Note) WaitEnd(context.Context, string)                                       {}
func (Note) HoldStart(core.HoldStart)                                              {}
func (Note) HoldEnd(core.HoldEnd)                                                  {}
func (Note) ReleaseStart(ctx context.Context, _ core.ReleaseStart) context.Context { return ctx }
func (Note) ReleaseEnd(context.Context, core.ReleaseEnd)                           {}
func (Note) Renewed(core.Renewal)                                                  {}
