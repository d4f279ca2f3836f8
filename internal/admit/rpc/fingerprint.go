package rpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/latchkit/latchkit/internal/admit"
)

// messageFingerprint is the default fingerprint, a hash of the method and the request message. It
// must not change, because responses are stored under it.
func messageFingerprint(_ context.Context, method string, req any) (string, error) {
	message := asMessage(req)
	if message == nil {
		text := fmt.Sprintf("WithReplay: a %T is not a protobuf message", req)
		return "", &admit.KeyError{Reason: admit.Misuse, Text: text}
	}

	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	return admit.Fingerprint([]byte(method), data), err
}

// methodFingerprint ignores the request. It still includes the method, because a client would decode
// the response of another method as the wrong type.
func methodFingerprint(_ context.Context, method string, _ any) (string, error) {
	return admit.Fingerprint([]byte(method)), nil
}

// customFingerprint returns a fingerprint of the method and the key that s reads.
func customFingerprint(s source) func(context.Context, string, any) (string, error) {
	return func(ctx context.Context, method string, req any) (string, error) {
		key, _, err := s.read(ctx, method, req)
		if errors.Is(err, errNotLocked) || errors.Is(err, admit.ErrNoKey) {
			// s is a PerMethod without an entry for this method, or its optional value is absent.
			return messageFingerprint(ctx, method, req)
		}
		return admit.Fingerprint([]byte("custom"), []byte(method), []byte(key)), err
	}
}
