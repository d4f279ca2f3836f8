package rpc

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// plainRecord is the stored form of the message "paid" without metadata, which all versions share.
var plainRecord = []byte("\x1a\x39\n/type.googleapis.com/google.protobuf.StringValue\x12\x06\n\x04paid")

func TestResponse_WithoutMetadata(t *testing.T) {
	response := Response{Message: wrapperspb.String("paid"), Header: Metadata{"set-cookie": {"a=b"}}}
	if stored := response.encode(); !bytes.Equal(stored, plainRecord) {
		t.Errorf("stored %q, want %q", stored, plainRecord)
	}
	if got := decodeResponse(plainRecord); got == nil || !proto.Equal(got.Message, response.Message) {
		t.Errorf("decoded %+v, want the message %v", got, response.Message)
	}
}

func TestResponse_WithMetadata(t *testing.T) {
	for name, response := range map[string]Response{
		"message": {Message: wrapperspb.String("paid")},
		"status":  {Status: &spb.Status{Code: 9, Message: "declined"}},
	} {
		t.Run(name, func(t *testing.T) {
			response.Trailer = Metadata{"sum-bin": {"\xff", ""}}
			stored := response.encode()

			got := decodeResponse(stored)
			if got == nil || !proto.Equal(got.Message, response.Message) || !proto.Equal(got.Status, response.Status) {
				t.Fatalf("decoded %+v, want the message %v and the status %v", got, response.Message, response.Status)
			}
			if !reflect.DeepEqual(got.Trailer, response.Trailer) {
				t.Errorf("the trailer is %q, want %q", got.Trailer, response.Trailer)
			}

			// A version that ignores metadata replays any error, and any OK with exactly one detail.
			var record spb.Status
			if err := proto.Unmarshal(stored, &record); err != nil || record.Code != 0 || len(record.Details) == 1 {
				t.Errorf("the record is %v, %v; want OK without exactly one detail, or an older version replays it without its metadata", &record, err)
			}
		})
	}
}

func TestDecodeResponse_NotReplayable(t *testing.T) {
	ok := func(details ...*anypb.Any) []byte { return marshalOrNil(&spb.Status{Details: details}) }
	header := &anypb.Any{TypeUrl: headerURLPrefix + "a"}
	for name, stored := range map[string][]byte{
		"empty":           {},
		"HTTP response":   []byte("HTTP 201\r\n\r\n"),
		"truncated":       plainRecord[:20],
		"unknown message": ok(&anypb.Any{TypeUrl: "type.googleapis.com/shop.Unknown"}),
		"unknown detail":  ok(&anypb.Any{TypeUrl: recordURL, Value: plainRecord}, &anypb.Any{TypeUrl: "latchkit/future"}),
		"empty record":    ok(&anypb.Any{TypeUrl: recordURL}, header),
	} {
		if got := decodeResponse(stored); got != nil {
			t.Errorf("%s: decoded %+v, want nil", name, got)
		}
	}
}

func TestTokenLog_CountsBetweenLines(t *testing.T) {
	var log tokenLog
	start := time.Now()
	got := []int{log.count(start), log.count(start), log.count(start.Add(time.Second)), log.count(start.Add(tokenLogInterval))}
	if want := []int{1, 0, 0, 3}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
