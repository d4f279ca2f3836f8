package core_test

import (
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestDefaultLocker(t *testing.T) {
	if core.Default() != nil {
		t.Error("there is a default before SetDefault")
	}
	locks := locktest.New(t)
	core.SetDefault(locks)
	if core.Default() != locks {
		t.Error("Default is not what was set")
	}
	core.SetDefault(nil)
	if core.Default() != nil {
		t.Error("SetDefault(nil) does not mean none")
	}
}
