package grpclock

import (
	"context"
	"reflect"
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

// maxWrappers ends the search through transport streams that embed each other.
const maxWrappers = 100

// transportContext returns the context that grpc-go created for the call, before any interceptor
// changed it. Outside of a grpc-go server, or behind a wrapper that [embeddedStream] cannot
// follow, it returns a context that never ends.
func transportContext(ctx context.Context) context.Context {
	stream := grpc.ServerTransportStreamFromContext(ctx)
	for depth := 0; stream != nil && depth < maxWrappers; depth++ {
		if t, ok := stream.(interface{ Context() context.Context }); ok {
			return t.Context()
		}
		stream = embeddedStream(stream)
	}
	return context.Background()
}

// embeddedStream returns the embedded field ServerTransportStream of stream, or nil. The wrapper of
// grpc-go's OpenTelemetry plugin has that field, and no method that returns it.
func embeddedStream(stream grpc.ServerTransportStream) grpc.ServerTransportStream {
	wrapper := reflect.Indirect(reflect.ValueOf(stream))
	if wrapper.Kind() != reflect.Struct {
		return nil
	}
	field, ok := wrapper.Type().FieldByName("ServerTransportStream")
	if !ok || !field.Anonymous {
		return nil
	}

	value, err := wrapper.FieldByIndexErr(field.Index)
	if err != nil || !value.CanInterface() {
		return nil
	}
	inner, _ := reflect.TypeAssert[grpc.ServerTransportStream](value)
	return inner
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
