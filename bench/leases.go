package main

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"time"

	"github.com/latchkit/latchkit/core"
)

const renewedTTL = 15 * time.Second

// heldLeases measures what 10,000 leases cost while they are held and renewed.
func heldLeases(b *bench) {
	const count = 10_000
	addr, counted := b.startRedis()
	locks := newLocks(addr, core.WithTTL(renewedTTL))
	acquireEach(locks, numberedKeys("bench:warm:", 1))

	goroutines, memory := runtime.NumGoroutine(), liveMemory()
	leases := acquireEach(locks, numberedKeys("bench:held:", count))
	bytesPerLease := (liveMemory() - memory) / count

	// They were all taken within a moment, so each is renewed three times during one TTL.
	finish := startSample(counted)
	time.Sleep(renewedTTL)
	s := finish(count)

	b.table(cells("10,000 leases with a TTL of 15 s", ""),
		cells("bytes per lease", number(bytesPerLease)),
		cells("goroutines more than with one lease", strconv.Itoa(max(0, runtime.NumGoroutine()-goroutines))),
		cells("client CPU, % of a core", number(percentOfCore(s.CPU, s.Elapsed))),
		cells("Redis CPU, % of a core", number(percentOfCore(s.Server.CPU, s.Elapsed))),
		cells("leases lost", strconv.Itoa(countLost(leases))))
}

// soak holds 100,000 leases for five minutes while another engine keeps the server busy.
func soak(b *bench) {
	addr, counted := b.startRedis()
	leases := acquireEach(newLocks(addr, core.WithTTL(renewedTTL)), numberedKeys("bench:held:", 100_000))

	busy := setup{addr: addr}.open(latchkitName)
	defer busy.close()
	s := load{goroutines: 1, duration: 5 * time.Minute, servers: counted, keyPrefix: "bench:busy:"}.run(busy)

	b.table(cells("100,000 leases for 5 minutes", ""),
		cells("leases lost", strconv.Itoa(countLost(leases))),
		cells("other locks meanwhile", fmt.Sprintf("%s, %d failed", withCommas(int(s.Ops)), s.Errors)),
		cells("client CPU, % of a core", number(percentOfCore(s.CPU, s.Elapsed))),
		cells("Redis CPU, % of a core", number(percentOfCore(s.Server.CPU, s.Elapsed))))
}

// acquireEach takes one lease for each entry of keys.
func acquireEach(locks *core.Locks, keys []string, opts ...core.Option) []*core.Lease {
	leases := make([]*core.Lease, len(keys))
	inParallel(len(keys), func(i int) {
		var err error
		leases[i], err = locks.Acquire(context.Background(), keys[i], opts...)
		check(err)
	})
	return leases
}

func countLost(leases []*core.Lease) (lost int) {
	for _, lease := range leases {
		if lease.Remaining() == 0 {
			lost++
		}
	}
	return lost
}
