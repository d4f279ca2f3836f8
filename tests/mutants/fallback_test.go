package mutants

var fallbackMutants = []mutant{
	{
		"a lease that was granted in an outage is not degraded",
		[]edit{{"fallback/acquire.go", "return driver.Grant{Degraded: degradedReason}, nil", "return driver.Grant{}, nil"}},
		test{pkg: "fallback", name: "TestDegraded_LocalGrant/the_server_is_down/exclusive"},
	},
	{
		"a lease that is renewed in an outage is not degraded",
		[]edit{{"fallback/extend.go", "Grant{Degraded: degradedReason, Open:", "Grant{Open:"}},
		test{pkg: "fallback", name: "TestDegraded_RemoteGrant"},
	},
	{
		"a lease that was taken again after an outage stops reporting Degraded",
		[]edit{{"fallback/extend.go", "\town.degraded = true\n", ""}},
		test{pkg: "fallback", name: "TestDegraded_RemoteGrant"},
	},
	{
		"a renewal by the backend clears Degraded if the lease has a fencing token",
		[]edit{{"fallback/acquire.go", "if own.degraded {", "if own.degraded && h.Fence == 0 {"}},
		test{pkg: "fallback", name: "TestDegraded_RemoteGrant"},
	},
	{
		"a lease that was extended before an outage has a second holder after it",
		[]edit{{"fallback/acquire.go", "\town.extendTo(sent.Add(h.TTL))\n", ""}},
		test{pkg: "fallback", name: "TestLease_IsKeptUntilItsDeadline"},
	},
	{
		"a short Extend makes the recovery store a lease that expires too early",
		[]edit{{"fallback/hold.go", "if t.After(own.expires) {", "if !t.IsZero() {"}},
		test{pkg: "fallback", name: "TestLease_IsKeptUntilItsDeadline"},
	},
	{
		"a cooldown lasts too long once it is written back",
		[]edit{{"fallback/writeback.go", "\tafter.Keep = min(after.Keep, own.remaining())\n", ""}},
		test{pkg: "fallback", name: "TestWriteBack_KeepsTheEndOfACooldown"},
	},
	{
		"a response that was written back is replayed to a different request",
		[]edit{{"fallback/resync.go", "own.Replicas = 0 //", "own.Replicas, own.Fingerprint = 0, \"\" //"}},
		test{pkg: "fallback", name: "TestComplete_ResultKeepsItsFingerprint"},
	},
	{
		"a write-back floods a slow server, because it takes no slots",
		[]edit{{"fallback/writeback.go", "min(1+size/bytesPerSlot, writeBackSlots)", "0"}},
		test{pkg: "fallback", name: "TestWriteBack_SlowServer"},
	},
	{
		"a write-back of large results floods the server, because each takes one slot",
		[]edit{{"fallback/writeback.go", "min(1+size/bytesPerSlot, writeBackSlots)", "1"}},
		test{pkg: "fallback", name: "TestWriteBack_LargeResults"},
	},
	{
		"a quiet service never falls back",
		[]edit{{"fallback/options.go", "Settings{Timeout: 2 * time.Second,", "Settings{Interval: 10 * time.Second, Timeout: 2 * time.Second,"}},
		test{pkg: "fallback", name: "TestBreaker_OpensForQuietService"},
	},
}
