package grpclock

import (
	"context"
	"runtime"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// nativeStream is grpc-go's own transport stream, whose type is internal. Handlers can reach these
// methods by a type assertion.
type nativeStream interface {
	Header() (metadata.MD, error)
	Trailer() metadata.MD
	ContentSubtype() string
	RecvCompress() string
	SendCompress() string
	SetSendCompress(name string) error
	ClientAdvertisedCompressors() []string
}

// transportContext returns the context that grpc-go created for the call, before any interceptor
// changed it. Outside of a grpc-go server it returns a context that never ends.
func transportContext(ctx context.Context) context.Context {
	if t, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ Context() context.Context }); ok {
		return t.Context()
	}
	return context.Background()
}

// substituteContext has a substitute for the transport stream of its parent.
type substituteContext struct {
	context.Context // has substitute as its transport stream

	parent     context.Context
	substitute grpc.ServerTransportStream
}

// withTransportStream is like grpc.NewContextWithServerTransportStream, except that the functions
// that accept only grpc-go's own stream keep working. stream must be comparable.
func withTransportStream(ctx context.Context, stream grpc.ServerTransportStream) context.Context {
	return &substituteContext{grpc.NewContextWithServerTransportStream(ctx, stream), ctx, stream}
}

func (c *substituteContext) Value(key any) any {
	value := c.Context.Value(key)
	if value == c.substitute && callerNeedsNativeStream() {
		return c.parent.Value(key)
	}
	return value
}

// callerNeedsNativeStream reports whether the transport stream is being looked up by a function that
// asserts grpc-go's internal type. These use the same context key as grpc.SetHeader, so only the call
// stack tells them apart. If they are not recognized, as in an obfuscated binary, they return an error.
func callerNeedsNativeStream() bool {
	// Reading frames is slow, so start with few. Each context on the way here may add one.
	for size := 6; ; size *= 2 {
		stack := make([]uintptr, size)
		depth := runtime.Callers(3, stack) // Skip Callers, this function and Value.
		frames := runtime.CallersFrames(stack[:depth])

		var callee string
		for more := depth > 0; more; {
			var frame runtime.Frame
			frame, more = frames.Next()
			switch {
			case frame.Function == "google.golang.org/grpc.SetSendCompressor",
				frame.Function == "google.golang.org/grpc.ClientSupportedCompressors":
				return true
			case callee == "google.golang.org/grpc.ServerTransportStreamFromContext":
				return false
			}
			callee = frame.Function
		}
		if depth < size {
			return false
		}
	}
}
