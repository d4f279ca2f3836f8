//go:build !race

package web

import (
	"runtime"
	"testing"
)

// The race detector makes sync.Pool drop items, which multiplies what encoding/json allocates. So
// make test runs this test, and make test-race does not.
func TestKeys_AllocateAFewTimesTheBody(t *testing.T) {
	for _, c := range costlyBodies {
		// These leave short-lived garbage in the parsers of the standard library.
		if c.contentType == multipartType || c.contentType == xmlType {
			continue
		}
		body := c.body(max(128<<10, 10*len(c.filler)))

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_ = c.readKey(body) // a rejection must be cheap too
		runtime.ReadMemStats(&after)

		if times := (after.TotalAlloc - before.TotalAlloc) / uint64(len(body)); times > 12 {
			t.Errorf("%s: allocated %d times the body, want at most 12", c.name, times)
		}
	}
}
