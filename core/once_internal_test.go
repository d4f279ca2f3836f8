package core

import (
	"errors"
	"testing"
)

// The limit is small because 16 MiB of JSON take seconds under the race detector.
func TestEncodeResult_SizeLimit(t *testing.T) {
	const value, size = "paid", len(`"paid"`)
	if result, _, err := encodeResult(value, size); len(result) != size || err != nil {
		t.Errorf("at the limit: got %q, %v", result, err)
	}
	if result, got, err := encodeResult(value, size-1); result != nil || got != value || !errors.Is(err, ErrInvalidOption) {
		t.Errorf("above the limit: got %q, %q, %v", result, got, err)
	}
}
