package core

import (
	"errors"
	"testing"
)

// The limit is small because 16 MiB of JSON take seconds under the race detector.
func TestEncodeResult_SizeLimit(t *testing.T) {
	const value, size = "paid", len(`"paid"`)
	if result, _, err := encodeResult(value, size); len(result) != size || err != nil {
		t.Errorf("at the limit encodeResult returned %q, %v, want %d bytes and no error", result, err, size)
	}
	if result, got, err := encodeResult(value, size-1); result != nil || got != value || !errors.Is(err, ErrInvalidOption) {
		t.Errorf("above the limit encodeResult returned %q, %q, %v, want no result, the value and ErrInvalidOption", result, got, err)
	}
}
