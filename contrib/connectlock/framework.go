package connectlock

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// framework describes connect to the code that the RPC adapters share.
var framework = &rpc.Framework{
	Package:        "connectlock",
	Method:         func(ctx context.Context) string { return callOf(ctx).procedure },
	Metadata:       headerValues,
	ClientDeadline: clientDeadline,
	Status:         statusOf,
}

// incomingCall is what the lock needs to know about a call besides its message.
type incomingCall struct {
	procedure string
	protocol  string
	header    http.Header

	// firstDeadline is the deadline that the call had at its outermost lock, or the zero time.
	firstDeadline time.Time
}

type incomingCallKey struct{}

func withCall(ctx context.Context, spec connect.Spec, peer connect.Peer, header http.Header) context.Context {
	call := incomingCall{procedure: spec.Procedure, protocol: peer.Protocol, header: header}
	if outer := callOf(ctx); outer.procedure == call.procedure {
		call.firstDeadline = outer.firstDeadline
	} else {
		call.firstDeadline, _ = ctx.Deadline()
	}
	return context.WithValue(ctx, incomingCallKey{}, call)
}

// callOf returns the call that ctx belongs to. Outside of an interceptor it is empty.
func callOf(ctx context.Context) incomingCall {
	call, _ := ctx.Value(incomingCallKey{}).(incomingCall)
	return call
}

func headerValues(ctx context.Context, name string) ([]string, error) {
	values, err := decodeValues(name, callOf(ctx).header.Values(name))
	if err != nil {
		return nil, admit.Invalid(fmt.Sprintf("header %q is not valid base64", name), err)
	}
	return values, nil
}

func isBinary(lowerName string) bool { return strings.HasSuffix(lowerName, "-bin") }

// decodeValues returns the values of a header as grpc-go presents them.
func decodeValues(lowerName string, values []string) ([]string, error) {
	if !isBinary(lowerName) {
		return values, nil
	}

	decoded := make([]string, len(values))
	for i, value := range values {
		raw, err := connect.DecodeBinaryHeader(value)
		if err != nil {
			return nil, err
		}
		decoded[i] = string(raw)
	}
	return decoded, nil
}

// toMetadata merges headers into metadata. It returns false if a binary value cannot be decoded.
func toMetadata(headers ...http.Header) (rpc.Metadata, bool) {
	md := rpc.Metadata{}
	for _, header := range headers {
		for name, values := range header {
			name = strings.ToLower(name)
			decoded, err := decodeValues(name, values)
			if err != nil {
				return nil, false
			}
			md[name] = append(md[name], decoded...)
		}
	}
	return md, true
}

// addMetadata adds md to header.
func addMetadata(header http.Header, md rpc.Metadata) {
	for name, values := range md {
		for _, value := range values {
			if isBinary(name) {
				value = connect.EncodeBinaryHeader([]byte(value))
			}
			header.Add(name, value)
		}
	}
}
