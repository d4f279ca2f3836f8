package connectlock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestSuccess_Marks(t *testing.T) { forEachContract(t, adaptertest.Contract.RunMarks) }
