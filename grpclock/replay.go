package grpclock

import (
	"context"
	"fmt"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/latchkit/latchkit/internal/admit"
)

// An answer is kept as the google.rpc.Status of the call. That of a call that went well has the response in its details, by its
// full name.

// keep returns what is stored of an answer. Nil: it cannot be given again.
func keep(resp any, err error, most int) []byte {
	answer := status.Convert(err).Proto()
	if err == nil {
		m := protobuf(resp)
		if m == nil {
			return nil
		}
		detail, err := anypb.New(m)
		if err != nil {
			return nil
		}
		answer = &spb.Status{Details: []*anypb.Any{detail}}
	}
	stored, err := proto.Marshal(answer)
	if err != nil || len(stored) > most {
		return nil
	}
	return stored
}

// replay answers a call as the first was answered, and says so in the header. False: no such answer is kept.
func replay(ctx context.Context, stored []byte) (resp any, err error, ok bool) {
	var answer spb.Status
	if len(stored) == 0 || proto.Unmarshal(stored, &answer) != nil {
		return nil, nil, false
	}
	if err = status.ErrorProto(&answer); err == nil {
		if len(answer.Details) != 1 {
			return nil, nil, false
		}
		if resp, err = answer.Details[0].UnmarshalNew(); err != nil {
			return nil, nil, false // another program has kept it, and its message is not known here
		}
	}
	_ = grpc.SetHeader(ctx, metadata.Pairs("idempotency-replayed", "true"))
	return resp, err, true
}

// fingerprint tells whether a call is the same as one before.
func fingerprint(method string, req any) (string, error) {
	m := protobuf(req)
	if m == nil {
		return "", &admit.KeyError{Reason: admit.Misuse, Text: fmt.Sprintf("WithReplay: a %T is no protobuf message", req)}
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	return admit.Fingerprint([]byte(method), data), err
}

// detached is the context of a handler that works on when its caller has gone. Its header and trailer then reach nobody. It must
// not fail over that, or the work would be done again when the caller comes back.
type detached struct {
	context.Context
	caller context.Context
}

// Value changes the call's transport only when the caller has gone, for grpc.SetSendCompressor takes no other than grpc's own.
func (d detached) Value(key any) any {
	value := d.Context.Value(key)
	if transport, ok := value.(grpc.ServerTransportStream); ok && d.caller.Err() != nil {
		return unheard{transport}
	}
	return value
}

// unheard is a transport that keeps its errors to itself.
type unheard struct{ grpc.ServerTransportStream }

func (u unheard) SetHeader(md metadata.MD) error {
	_ = u.ServerTransportStream.SetHeader(md)
	return nil
}

func (u unheard) SendHeader(md metadata.MD) error {
	_ = u.ServerTransportStream.SendHeader(md)
	return nil
}

func (u unheard) SetTrailer(md metadata.MD) error {
	_ = u.ServerTransportStream.SetTrailer(md)
	return nil
}
