package mutants

var memoryMutants = []mutant{
	{
		"a hold that is granted again ends before its TTL",
		[]edit{{"core/internal/memory/store.go", "\t\tl.extend(holder, h, now)\n", ""}},
		test{pkg: "core/internal/memory", name: "TestAcquire_RetryLastsItsTTL"},
	},
	{
		"a result is replayed under the fingerprint of another request",
		[]edit{{"core/internal/memory/lock.go", "Hold: l.done.Hold", "Hold: h"}},
		test{pkg: "core/internal/memory", name: "TestConformance/drivertest/Result_KeepsItsFingerprint"},
	},
	{
		"a second reader's completion cuts the first one's short",
		[]edit{{"core/internal/memory/lock.go", " && (l.done == nil || deadline.After(l.done.deadline))", ""}},
		test{pkg: "core/internal/memory", name: "TestConformance/drivertest/Hold_MixedTTLs"},
	},
	{
		"an expired hold is revived, because the one beside it was extended",
		[]edit{{"core/internal/memory/lock.go", "l.holders.setDeadline(holder, deadline)", "holder.deadline = deadline"}},
		test{pkg: "core/internal/memory", name: "TestConformance/drivertest/Hold_MixedTTLs"},
	},
}
