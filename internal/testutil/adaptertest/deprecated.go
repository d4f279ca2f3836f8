package adaptertest

import "testing"

// The tests of released nested modules call the functions in this file.

var features = []Feature{
	LockCases, LeaseLostCases, RejectionCases, KeyCases, BodyCases, CooldownCases, ReplayCases, SuccessCases, StreamingCases,
}

// Run runs the common cases of all features.
//
// Deprecated: Use [Feature.RunRPC].
func Run(t *testing.T, a Adapter) {
	for _, f := range features {
		if f.appliesTo(a) {
			f.runCommon(t, a)
		}
	}
}

// RunHTTP runs the cases of all features without Redis.
//
// Deprecated: Use [Feature.RunHTTP].
func RunHTTP(t *testing.T, h HTTP) {
	discardLogs(t)
	for _, f := range features {
		f.runInMemory(t, h)
	}
}

// RunHTTPOnRedis runs the cases of all features on Redis.
//
// Deprecated: Use [Feature.RunHTTP].
func RunHTTPOnRedis(t *testing.T, h HTTP) {
	discardLogs(t)
	for _, f := range features {
		f.runOnRedis(t, h)
	}
}

// RunContract runs all cases of c.
//
// Deprecated: Use the methods of [Contract].
func RunContract(t *testing.T, c Contract) {
	c.RunOptional(t)
	c.RunFailOpen(t)
	c.RunMarks(t)
}

// RunIdempotency runs all cases of a.
//
// Deprecated: Use the methods of [Idempotency].
func RunIdempotency[K, O, M any](t *testing.T, a Idempotency[K, O, M]) {
	a.RunOptional(t)
	a.RunFailOpen(t)
	a.RunMarks(t)
	a.RunIdempotency(t)
	t.Run("the replay header", a.RunReplayHeader)
}
