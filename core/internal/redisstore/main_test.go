package redisstore_test

import (
	"flag"
	"testing"
)

// TestMain raises the default of -parallel, because most tests wait for servers or for timeouts.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	m.Run()
}
