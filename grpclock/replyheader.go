package grpclock

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// ReplyHeader holds the response headers of a call in a framework that sends them itself, such as
// transport.Header in kratos.
type ReplyHeader interface {
	Keys() []string
	Values(name string) []string
	Add(name, value string)
}

type replyHeaderKey struct{}

// ContextWithReplyHeader returns a context for a [UnaryServerInterceptor] that runs as middleware of
// another framework. [WithReplay] then also stores what the handler adds to header, and a replay adds
// all of its headers to header instead of calling grpc.SetHeader.
//
// If the handler replaces a value that header had before, a retry receives ALREADY_EXISTS.
func ContextWithReplyHeader(ctx context.Context, header ReplyHeader) context.Context {
	return context.WithValue(ctx, replyHeaderKey{}, header)
}

// replyHeaderOf returns the ReplyHeader of ctx, or nil.
func replyHeaderOf(ctx context.Context) ReplyHeader {
	header, _ := ctx.Value(replyHeaderKey{}).(ReplyHeader)
	return header
}

// copyReplyHeader returns the current values of header, which may be nil.
func copyReplyHeader(header ReplyHeader) metadata.MD {
	if header == nil {
		return nil
	}

	md := metadata.MD{}
	for _, name := range header.Keys() {
		md.Append(name, header.Values(name)...)
	}
	return md
}

// addReplyHeader adds md to header.
func addReplyHeader(header ReplyHeader, md metadata.MD) {
	for name, values := range md {
		for _, value := range values {
			header.Add(name, value)
		}
	}
}
