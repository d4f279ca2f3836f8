// Package sim runs the real engine, RedLock and fallback through faults in simulated time. It
// consists only of tests, and is here because the backends under core/internal cannot be imported
// from elsewhere.
//
// Each run is a world in a testing/synctest bubble, where a minute of waiting costs microseconds. A
// seed chooses the processes and what their goroutines do (user_test.go), the faults (fault_test.go,
// callbacks_test.go), and what happens to each packet (server_test.go). The servers store their locks in
// the backend of core.Local. checker_test.go checks:
//
//   - Safety. Conflicting leases with live contexts never overlap, fencing tokens grow, and Once runs
//     once and returns its own value. A transfer token works once (transfer_test.go). The documented
//     exceptions apply: data loss, ForceRelease and a fallback during an outage.
//   - Liveness, once the effects of a fault are over. A waiter takes a free key at once, permits are
//     granted in order, a caller is refused only because of another, a renewed lease is never lost, a
//     forced lease notices it in time, and nothing is left in memory or on the servers at the end.
//
// go test simulates a few hours. For longer runs:
//
//	make sim SIM=10m           new worlds, until one fails
//	make sim SEED=7 SIM=1m     world 7, repeatedly
//
// A seed does not fix the order of goroutines that are runnable at the same instant, the engine's
// jitter, or the choices of select. A failure may therefore take several tries to repeat. A failing
// world is simplified for as long as it still fails; SEED=7/1a is such a variant of world 7.
package sim
