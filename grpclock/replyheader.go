package grpclock

import (
	"context"
	"encoding/base64"
	"strings"

	"google.golang.org/grpc"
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
// If the handler replaces a value that header had before, a retry receives ALREADY_EXISTS. Outside
// of a gRPC server, the values of a name that ends in "-bin" are base64, as they are on the wire, and
// a replay has no trailers.
//
// An outer middleware must not write to header while the handler runs, even after its own timeout.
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

// isBase64 reports whether the call's ReplyHeader has the values of name in base64. grpc-go encodes
// binary values when it sends them, but an HTTP server does not.
func isBase64(ctx context.Context, name string) bool {
	return strings.HasSuffix(name, "-bin") && grpc.ServerTransportStreamFromContext(ctx) == nil
}

// decodeReplyHeader decodes the binary values in md, a copy of the call's ReplyHeader. It returns false
// if one is not valid base64.
func decodeReplyHeader(ctx context.Context, md metadata.MD) bool {
	for name, values := range md {
		if !isBase64(ctx, name) {
			continue
		}
		for i, value := range values {
			raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(value, "="))
			if err != nil {
				return false
			}
			values[i] = string(raw)
		}
	}
	return true
}

// addReplyHeader adds md to header.
func addReplyHeader(ctx context.Context, header ReplyHeader, md metadata.MD) {
	for name, values := range md {
		for _, value := range values {
			if isBase64(ctx, name) {
				value = base64.RawStdEncoding.EncodeToString([]byte(value))
			}
			header.Add(name, value)
		}
	}
}
