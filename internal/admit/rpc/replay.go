package rpc

import (
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// ReplayedHeader is the name of the header that marks a replayed response. Its value is "true".
const ReplayedHeader = "idempotency-replayed"

// Response is a stored response of a unary call. Either Message or Status is set.
//
// It is stored as a google.rpc.Status. That of a successful call has the message as its only detail.
type Response struct {
	Message proto.Message
	Status  *spb.Status
}

// encode returns the stored form of r, or nil if it has none.
func (r *Response) encode() []byte {
	record := r.Status
	if record == nil {
		if r.Message == nil {
			return nil
		}
		message, err := anypb.New(r.Message)
		if err != nil {
			return nil
		}
		record = &spb.Status{Details: []*anypb.Any{message}}
	}

	stored, err := proto.Marshal(record)
	if err != nil {
		return nil
	}
	return stored
}

// decodeResponse returns the response in stored, or nil if there is none that can be replayed.
func decodeResponse(stored []byte) *Response {
	record := new(spb.Status)
	if len(stored) == 0 || proto.Unmarshal(stored, record) != nil {
		return nil
	}
	if record.Code != 0 {
		return &Response{Status: record}
	}
	if len(record.Details) != 1 {
		return nil
	}

	message, err := record.Details[0].UnmarshalNew()
	if err != nil {
		return nil // The message type is not linked into this program.
	}
	return &Response{Message: message}
}
