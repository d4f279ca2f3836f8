package redlock

import (
	"flag"
	"runtime"
	"strconv"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

var (
	storms     = flag.Uint64("storms", 3, "how many seeds TestStorm runs")
	firstStorm = flag.Uint64("storm", 0, "the first seed of TestStorm")
)

func TestMain(m *testing.M) {
	// The tests on real servers mostly wait. A -parallel flag still overrides this.
	_ = flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0))))
	leakcheck.Main(m)
}
