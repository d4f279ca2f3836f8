package rpc

import (
	"context"
	"strings"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
)

// Framework describes how an RPC framework presents a call.
type Framework struct {
	// Package is the name of the adapter, for panics.
	Package string

	// Method returns the name of the method that ctx belongs to.
	Method func(ctx context.Context) string

	// Metadata returns the call's values for a lower-case name. Values of a name that ends in
	// "-bin" are decoded.
	Metadata func(ctx context.Context, name string) ([]string, error)

	// ClientDeadline returns the deadline of ctx if it may be the client's timeout, and the zero time
	// if there is none or it is certain that the server has set it. It is called when a call reaches
	// the interceptor.
	ClientDeadline func(ctx context.Context) time.Time

	// Status returns the status that the client receives for a handler's non-nil error.
	Status func(err error) *spb.Status
}

// FullMethod returns the name of a method with its leading slash. grpc-go before 1.79.3 also serves
// streams that a client requests without it.
func FullMethod(method string) string {
	if strings.HasPrefix(method, "/") {
		return method
	}
	return "/" + method
}

// isBuiltin reports whether method belongs to one of gRPC's own services. A server-wide interceptor
// sees them too, and they usually need no authentication, so they must not take locks.
func isBuiltin(method string) bool {
	return strings.HasPrefix(method, "/grpc.health.") ||
		strings.HasPrefix(method, "/grpc.reflection.") ||
		strings.HasPrefix(method, "/grpc.channelz.")
}
