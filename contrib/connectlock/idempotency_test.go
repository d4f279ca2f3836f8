package connectlock_test

import (
	"testing"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestIdempotency(t *testing.T) {
	for name, adapter := range suiteAdapters {
		t.Run(name, func(t *testing.T) {
			adaptertest.RunContract(t, adaptertest.Contract{Adapter: adapter, MarkFailed: connectlock.MarkFailed, MarkDone: connectlock.MarkDone})
		})
	}
}
