package extract

import (
	"errors"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func wantPanic(t *testing.T, what string, fn func()) {
	t.Helper()
	defer func() {
		if recover() == nil {
			t.Errorf("%s: no panic", what)
		}
	}()
	fn()
}

func reasonOf(err error) admit.Reason {
	var keyErr *admit.KeyError
	if !errors.As(err, &keyErr) {
		return 0
	}
	return keyErr.Reason
}
