// Package chaos runs worker processes that use locks on real servers, injects faults that only real
// servers show, and checks what the holders observed. A process is paused, or a server restarts from
// its files, evicts keys, refuses writes or fails over. The package has only tests. Faults that can
// be simulated are in core/internal/sim.
//
//	make quick PKG=tests/chaos               each fault once; make test-extras has those that fake a clock
//	make quick PKG=tests/chaos RUN=//aof     one fault
//	make chaos CHAOS=10m SEED=7              random faults for 10 minutes, with seed 7
//
// scenarios_test.go lists the faults and what each must guarantee. The seed fixes the random
// choices, but not the operating system's timing.
//
// In the printed table, Overlaps counts leases that were granted while another had not ended by its
// holder's clock. Late counts holders that were still working when the next one had the key; a
// fencing database rejects their writes. A check that fails while the host's own clock is being set
// is printed but not counted.
package chaos
