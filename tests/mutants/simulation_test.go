package mutants

import "regexp"

// simulation returns the simulation with a further flag, which may be empty.
func simulation(flag string) test {
	return test{
		pkg: "core/internal/sim", name: "TestSimulation", flags: "-sim.for=3m " + flag,
		report: `BROKEN: |(?m)^panic: a callback panics`,
	}
}

var failedSeed = regexp.MustCompile(`seed (\d+) breaks, after`)

// inFailedWorld limits a simulation to the world that has failed in output, because without the mutant
// it would search for its whole time. It returns any other test unchanged.
func inFailedWorld(tt test, output string) test {
	if seed := failedSeed.FindStringSubmatch(output); seed != nil {
		tt.flags = "-sim.seed=" + seed[1]
	}
	return tt
}

// simulationMutants test the simulation's checker and its choice of faults.
var simulationMutants = []mutant{
	{
		"a waiter sleeps for seconds beside a free key, because another local waiter has just given up",
		[]edit{
			{"core/wake.go", "ks.watching, ks.stopWatch = false, nil", "ks.stopWatch = nil"},
		},
		simulation(""),
	},
	{
		"each Extend postpones renewal, until the lease is lost",
		[]edit{
			{"core/renewal.go", "\t\th.applyExtensionLocked(",
				"\t\th.planRenewalLocked(sent)\n\t\th.rescheduleLocked()\n\t\th.applyExtensionLocked("},
		},
		simulation(""),
	},
	{
		"a long Extend turns off loss detection",
		[]edit{
			{"core/renewal.go", "\t\th.deadline = deadline\n",
				"\t\th.deadline = deadline\n\t\th.renewAt = h.key.locks.instantOf(deadline.Add(-h.TTL * 2 / 3))\n"},
		},
		simulation(""),
	},
	{
		"readers that arrive together are served one round trip after another",
		[]edit{
			{"core/locks.go", "\tepoch        time.Time", "\tone chan struct{}\n\tepoch time.Time"},
			{"core/locks.go", "\tlocks.changed.L = &locks.mu\n",
				"\tlocks.changed.L, locks.one = &locks.mu, make(chan struct{}, 1)\n"},
			{"core/acquire.go", "\t\tcall.grant, call.err = locks.callAttempt(ctx, call.hold, resumption)\n",
				"\t\tlocks.one <- struct{}{}\n\t\tcall.grant, call.err = locks.callAttempt(ctx, call.hold, resumption)\n\t\t<-locks.one\n"},
		},
		simulation(""),
	},
	{
		"a hand-off passes on the previous holder's extension",
		[]edit{
			{"core/handoff.go", "h.pinned || ", ""},
		},
		simulation(""),
	},
	{
		"a waiter that is woken and leaves wakes nobody else",
		[]edit{
			{"core/reply.go", "} else if mayHoldWakeup {", "} else if mayHoldWakeup && err == nil {"},
		},
		simulation(""),
	},
	{
		"a canceled wait leaves a free key busy for a whole TTL",
		[]edit{
			{"core/rollback.go", "\tif tookNothing := r.awaitAbandoned();",
				"\tif r.abandoned != nil {\n\t\tr.hold.Owner = driver.NewOwner()\n\t}\n\tif tookNothing := r.awaitAbandoned();"},
		},
		simulation(""),
	},
	{
		"a caller that does not wait is refused because of a wait that was just canceled",
		[]edit{
			{"core/reply.go", "len(ks.untriedCleanups) > 0 || ks.generations.cleanups != w.seen.cleanups", "false"},
		},
		simulation(""),
	},
	{
		"ForceRelease misses a lease that was granted meanwhile",
		[]edit{
			{"core/inspect.go", "\t\t\tlocks.verifyHoldsAfterForce(fullKey)\n", ""},
			{"core/inspect.go", "\t\terr := errBackendPanic\n",
				"\t\tlocks.verifyHoldsAfterForce(fullKey)\n\t\terr := errBackendPanic\n"},
		},
		simulation(""),
	},
	{
		"a ForceRelease from another process wakes no waiter in the holder's process",
		[]edit{
			{"core/hold.go", "\tks.wakeFirstLocked()\n", ""},
		},
		simulation(""),
	},
	{
		"readers are blocked by the ticket of a writer that ignores wake-ups",
		[]edit{
			{"core/acquire.go", "ks.watching && ks.queue.first() == w", "ks.watching"},
		},
		simulation(""),
	},
	{
		"a caller that does not wait retries without a pause while cleanups are pending",
		[]edit{
			{"core/reply.go", "w.cleanupsTried = ks.cleanupBarrierLocked()", "w.cleanupsTried = nil"},
			{"core/reply.go", "w.attempts < maxAttemptsPastCleanups && ", ""},
		},
		simulation(""),
	},
	{
		"a nested Once completes the outer one with its own value",
		[]edit{
			{"core/release.go", "!l.reentrant && !h.isGuest()", "true"},
		},
		simulation(""),
	},
	{
		"a Tracer's panic reaches the engine",
		[]edit{
			{"core/trace_emit.go", "guard.Call(\"Tracer.HoldStart\", func() { w.tracer.HoldStart(t.hold.start) })",
				"w.tracer.HoldStart(t.hold.start)"},
		},
		simulation("-sim.for=15s"), // a crash names no world
	},
	{
		"a blocked Tracer delays renewal",
		[]edit{
			{"core/renewal.go", "\tdefer locks.unlockAndNotify()\n\th.renewing = false\n",
				"\tdefer locks.unlockAndNotify()\n\tif h.trace != nil {\n\t\tt := h.trace.tracer\n\t\tlocks.unlock()\n\t\tlocks.guard.Call(\"\", func() { t.Renewed(Renewal{}) })\n\t\tlocks.mu.Lock()\n\t}\n\th.renewing = false\n"},
		},
		simulation(""),
	},
	{
		"a Tracer that blocks in WaitStart stalls the queue",
		[]edit{
			{"core/wake.go", "\t\t\tw.evictLocked()\n", ""},
		},
		simulation(""),
	},
	{
		"a worker that returns a permit and asks again passes the waiters",
		[]edit{
			{"core/acquire.go", "w.Kind == Limited && ks.queue.hasWaitedWithLimit(w.Limit)", "false"},
		},
		simulation(""),
	},
	{
		"a key locked during an outage is free for other processes after the recovery",
		[]edit{{"fallback/acquire.go", "\t\t// The server may have granted it anyway.",
			"\t\tif errors.Is(err, driver.ErrUnavailable) {\n\t\t\tb.queueReleaseLocked(n, h, driver.After{})\n\t\t}\n\t\t//"}},
		simulation("-sim.fallback"),
	},
	{
		"two engines over one fallback hold a key together, because Redis has lost it",
		[]edit{{"fallback/acquire.go", "mirror(ctx, b.toLocalLocked(h, sent)); err != nil {", "mirror(ctx, b.toLocalLocked(h, sent)); err != nil && b == nil {"}},
		simulation("-sim.fallback"),
	},
	{
		"RedLock waiters keep waking each other while a majority reports the key as held",
		[]edit{{"core/internal/redlock/watch.go", "len(w.free) >= r.quorum", "len(w.free) > 0"}},
		simulation("-sim.redlock"),
	},
	{
		"two processes hold a key, each on half of an even number of RedLock nodes",
		[]edit{{"core/internal/redlock/redlock.go", "len(nodes)/2 + 1", "(len(nodes) + 1) / 2"}},
		simulation("-sim.redlock"),
	},
}
