// Package redistest starts real redis-server processes for tests: one, several independent ones, a
// Cluster, or a Sentinel set. They listen on loopback, use the test's temporary directory, and end
// with the test, even if it panics or its binary is killed. They can be paused, killed, restarted,
// cut off and given a fake clock.
//
// A test is skipped unless LATCHKIT_REQUIRE_REDIS=1, and then fails without redis-server in the PATH.
// LATCHKIT_REDIS_SERVER selects another binary, such as a newer Redis or Valkey.
//
// Functions that wait poll until a deadline and then call t.Fatal, so call them from the test's own
// goroutine.
package redistest
