package redlock

import (
	"flag"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

var (
	storms     = flag.Uint64("storms", 6, "how many storms")
	firstStorm = flag.Uint64("storm", 0, "the seed of the first")
)

func TestMain(m *testing.M) { leakcheck.Main(m) }
