package redisconn_test

import (
	"flag"
	"testing"
)

// TestMain raises the default of -parallel, because most tests wait for servers or for timeouts.
// Tests that need much CPU are not parallel: on a busy machine they would make the others time out.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	m.Run()
}
