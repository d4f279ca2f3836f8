package rpc

import (
	"maps"
	"slices"
	"strings"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// ReplayedHeader is the name of the header that marks a replayed response. Its value is "true".
const ReplayedHeader = "idempotency-replayed"

// Response is a stored response of a unary call. Either Message or Status is set.
//
// A response without metadata is stored as a google.rpc.Status: that of the error, or an OK status
// whose only detail is the message.
//
// A response with metadata is stored as an OK status whose first detail holds that record, followed
// by one detail for each metadata value. A version that does not store metadata cannot read this
// form and reports the call as completed, instead of replaying only a part of the response.
type Response struct {
	Message proto.Message
	Status  *spb.Status

	Header, Trailer Metadata
}

// The type URLs of the details in a stored response with metadata.
const (
	recordURL        = "latchkit/response"
	headerURLPrefix  = "latchkit/header/"
	trailerURLPrefix = "latchkit/trailer/"
)

// encode returns the stored form of r, or nil if it has none.
func (r *Response) encode() []byte {
	record := r.encodeRecord()
	metadata := slices.Concat(encodeMetadata(headerURLPrefix, r.Header), encodeMetadata(trailerURLPrefix, r.Trailer))
	if record == nil || len(metadata) == 0 {
		return record
	}

	details := append([]*anypb.Any{{TypeUrl: recordURL, Value: record}}, metadata...)
	return marshalOrNil(&spb.Status{Details: details})
}

// encodeRecord returns the stored form of r without its metadata, or nil if it has none.
func (r *Response) encodeRecord() []byte {
	if r.Status != nil {
		return marshalOrNil(r.Status)
	}
	if r.Message == nil {
		return nil
	}

	message, err := anypb.New(r.Message)
	if err != nil {
		return nil
	}
	return marshalOrNil(&spb.Status{Details: []*anypb.Any{message}})
}

func encodeMetadata(urlPrefix string, md Metadata) (details []*anypb.Any) {
	for _, name := range slices.Sorted(maps.Keys(md)) {
		lower := strings.ToLower(name)
		if !isReplayable(lower) {
			continue
		}
		for _, value := range md[name] {
			details = append(details, &anypb.Any{TypeUrl: urlPrefix + lower, Value: []byte(value)})
		}
	}
	return details
}

func marshalOrNil(record *spb.Status) []byte {
	data, err := proto.Marshal(record)
	if err != nil {
		return nil
	}
	return data
}

// decodeResponse returns the response in stored, with [ReplayedHeader] added. It returns nil if there
// is none that can be replayed.
func decodeResponse(stored []byte) *Response {
	record := new(spb.Status)
	if len(stored) == 0 || proto.Unmarshal(stored, record) != nil {
		return nil
	}

	r := &Response{Header: Metadata{ReplayedHeader: {"true"}}, Trailer: Metadata{}}
	hasMetadata := record.Code == 0 && len(record.Details) > 1 && record.Details[0].TypeUrl == recordURL
	if hasMetadata {
		inner, metadata := record.Details[0].Value, record.Details[1:]
		if !r.decodeMetadata(metadata) || proto.Unmarshal(inner, record) != nil {
			return nil
		}
	}

	if record.Code != 0 {
		r.Status = record
		return r
	}
	if len(record.Details) != 1 {
		return nil
	}

	var err error
	if r.Message, err = record.Details[0].UnmarshalNew(); err != nil {
		return nil // The message type is not linked into this program.
	}
	return r
}

// decodeMetadata adds details to the metadata of r. It returns false if one is of an unknown kind.
func (r *Response) decodeMetadata(details []*anypb.Any) bool {
	for _, detail := range details {
		if name, ok := strings.CutPrefix(detail.TypeUrl, headerURLPrefix); ok {
			r.Header[name] = append(r.Header[name], string(detail.Value))
		} else if name, ok := strings.CutPrefix(detail.TypeUrl, trailerURLPrefix); ok {
			r.Trailer[name] = append(r.Trailer[name], string(detail.Value))
		} else {
			return false
		}
	}
	return true
}
