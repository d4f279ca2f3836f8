package sqllock

import (
	"strings"
	"testing"
)

func TestEncode_SizeLimit(t *testing.T) {
	if result, _, err := encode("abc", 5); string(result) != `"abc"` || err != nil {
		t.Errorf("at the limit: got %s, %v", result, err)
	}
	if _, _, err := encode("abcd", 5); err == nil || !strings.Contains(err.Error(), "6 bytes") {
		t.Errorf("over the limit: got error %v", err)
	}
}

func TestSubmission_EmptyNamesBothMiddlewares(t *testing.T) {
	err := Submission{}.validate()
	if err == nil || !strings.Contains(err.Error(), "Idempotency") || !strings.Contains(err.Error(), "WithReplay") {
		t.Errorf("got %v, want an error that names Idempotency and WithReplay", err)
	}
}
