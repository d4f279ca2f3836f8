// Package tracetest has a core.Tracer for tests of what it leaves with a lock.
package tracetest

import (
	"context"

	"github.com/latchkit/latchkit/core"
)

// Note is a Tracer that leaves itself as the note of each lock, as otellock does with the trace of the request.
type Note string

// Request is a note of otellock's, and TraceID the trace in it.
const (
	Request Note = "00-" + TraceID + "-00f067aa0ba902b7-01"
	TraceID      = "4bf92f3577b34da6a3ce929d0e0e4736"
)

// Note implements core.Noter.
func (n Note) Note(context.Context) string { return string(n) }

// The rest of core.Tracer does nothing.

func (Note) AcquireStart(ctx context.Context, _ core.AcquireStart) context.Context { return ctx }
func (Note) AcquireEnd(context.Context, core.AcquireEnd) any                       { return nil }
func (Note) WaitStart(context.Context, string)                                     {}
func (Note) WaitEnd(context.Context, string)                                       {}
func (Note) HoldStart(core.HoldStart)                                              {}
func (Note) HoldEnd(core.HoldEnd)                                                  {}
func (Note) ReleaseStart(ctx context.Context, _ core.ReleaseStart) context.Context { return ctx }
func (Note) ReleaseEnd(context.Context, core.ReleaseEnd)                           {}
func (Note) Renewed(core.Renewal)                                                  {}
