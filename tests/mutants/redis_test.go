package mutants

var redisMutants = []mutant{
	{
		"a short joined hold frees the key of the hold that it has joined",
		[]edit{{"core/internal/redisstore/lua/acquire.lua", "ttl, state.left or 0, ", "ttl, "}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/Hold_MixedTTLs"},
	},
	{
		"a join after the completion cuts the stored result short",
		[]edit{{"core/internal/redisstore/lua/acquire.lua", ", call('PTTL', lock)))", "))"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/Hold_MixedTTLs"},
	},
	{
		"an exported hold ends with the first hold that joins it",
		[]edit{{"core/internal/redisstore/lua/acquire.lua", "now() + state.left, state.value", "deadline, state.value"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/Hold_MixedTTLs"},
	},
	{
		"a hold that is granted again ends before its TTL",
		[]edit{{"core/internal/redisstore/lua/acquire.lua", "  extendHolder(value, state, ttl)\n", ""}},
		test{pkg: "core/internal/redisstore", name: "TestHold_KeysLastAsLongAsPromised/shared"},
	},
	{
		"a short Extend cuts a reader's or a permit's hold short",
		[]edit{{"core/internal/redisstore/lua/common.lua", "math.max(call('ZSCORE', lock, value) or 0, now() + ms)", "now() + ms"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/Hold_MixedTTLs"},
	},
	{
		"a completion ends with the holders beside it",
		[]edit{{"core/internal/redisstore/lua/release.lua", "      extendKey(keep)\n", ""}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/Hold_MixedTTLs"},
	},
	{
		"a release lets the key expire with its shortest hold",
		[]edit{{"core/internal/redisstore/lua/release.lua", "math.max(-first[2], last[2])", "math.abs(first[2])"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/Hold_MixedTTLs"},
	},
	{
		"a late copy of Acquire cuts an extended timestamp lock short",
		[]edit{{"core/internal/redisstore/lua/timestamp.lua", "math.max(left or 0, ttl)", "ttl"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Timestamp/drivertest/Hold_MixedTTLs"},
	},
	{
		"a timestamp lock forgets its owner and its result after 10 s",
		[]edit{{"core/internal/redisstore/lua/timestamp.lua", "holder, 'PX', ms + 10000", "holder, 'PX', 10000"}},
		test{pkg: "core/internal/redisstore", name: "TestHold_KeysLastAsLongAsPromised/timestamp"},
	},
	{
		"two holders of a timestamp lock get the same fencing token after the clock was set back",
		[]edit{{"core/internal/redisstore/lua/timestamp.lua", "last + 1)\n  remember(fence)\n", "last + 1)\n"}},
		test{pkg: "core/internal/redisstore", name: "TestFence_GrowsAheadOfTheClock/timestamp"},
	},
	{
		"a lost holder's Complete succeeds, although the stored result is another's",
		[]edit{{"core/internal/redisstore/lua/release.lua", "done == state.value or", "state.kind == 'done' or"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/Result_KeepsItsFingerprint"},
	},
	{
		"a lost holder of a timestamp lock replaces another's result",
		[]edit{{"core/internal/redisstore/lua/timestamp.lua", "and held == done", "and isDone"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Timestamp/drivertest/Result_KeepsItsFingerprint"},
	},
	{
		"a plain lock that is granted again ends before its TTL",
		[]edit{{"core/internal/redisstore/acquire.go", "isOwn && setErr == nil && ", "isOwn && "}},
		test{pkg: "core/internal/redisstore", name: "TestHold_KeysLastAsLongAsPromised/plain"},
	},
	{
		"any caller releases another owner's lock",
		[]edit{{"core/internal/redisstore/lua/release.lua", "redis.pcall('GET', lock) == value", "type(redis.pcall('GET', lock)) == 'string'"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/OnlyTheOwnerReleasesOrExtends"},
	},
	{
		"any caller extends another owner's lock",
		[]edit{{"core/internal/redisstore/lua/extend.lua", "try('GET', lock) == value and", "try('GET', lock) and"}},
		test{pkg: "core/internal/redisstore", name: "TestConformance_Server/drivertest/OnlyTheOwnerReleasesOrExtends"},
	},
	{
		"fencing tokens go back with the server's clock",
		[]edit{{"core/internal/redisstore/lua/acquire.lua", "math.max(micros(), last + 1)", "micros()"}},
		test{pkg: "core/internal/redisstore", name: "TestFence_GrowsAheadOfTheClock/plain"},
	},
	{
		"a starved process takes its slow dial for an outage",
		[]edit{{"core/internal/redisconn/probe.go", "probeDialTimeout+allowance", "probeDialTimeout"}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_TimeoutsAllowForStarvation"},
	},
	{
		"a starved process takes the client's DialTimeout for an outage",
		[]edit{{"core/internal/redisconn/probe.go", "if !result.wasCutShort {", "if true {"}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_DialTimeoutWithinTheAllowance"},
	},
	{
		"a failed direct dial hides an outage behind a custom dialer",
		[]edit{{"core/internal/redisconn/probe.go", "direct.state == stateUp", "true"}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_FailedDirectDialDoesNotCount"},
	},
	{
		"a starved process takes its slow read for an outage",
		[]edit{{"core/internal/redisconn/probe.go", "probeReplyTimeout + cpuAllowance()", "probeReplyTimeout"}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_TimeoutsAllowForStarvation"},
	},
	{
		"a starved process does not notice that it is short of CPU",
		[]edit{{"core/internal/redisconn/starvation.go", "runtime.Gosched()", "_ = runtime.Gosched"}},
		test{pkg: "core/internal/redisconn", name: "TestCPUAllowance_WaitsBehindOtherGoroutines"},
	},
	{
		"a starved process waits for a hung server without a limit",
		[]edit{{"core/internal/redisconn/starvation.go", "min(probeSteps*time.Since(began), maxCPUAllowance)", "probeSteps * time.Since(began)"}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_TimeoutsAllowForStarvation"},
	},
	{
		"a starved process leaves its fallback in the middle of a hang",
		[]edit{{"core/internal/redisconn/health.go", "case run.showsOngoingOutageLocked(h.replies.Load()):", "case false:"}},
		test{pkg: "core/internal/redisconn", name: "TestDiagnose_OutageLastsDuringALongProbe"},
	},
	{
		"a starved process falls back because of an outage that has ended",
		[]edit{{"core/internal/redisconn/health.go", "stateDown && run.replies == replies &&", "stateDown &&"}},
		test{pkg: "core/internal/redisconn", name: "TestDiagnose_OutageLastsDuringALongProbe"},
	},
	{
		"a panic after a late dial ends the process",
		[]edit{{"core/internal/redisconn/probe.go", "callClient(d.conn.Close)", "d.conn.Close()"}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_ClosePanics/late_dial"},
	},
	{
		"a panic in the probe of a Cluster's seed ends the process",
		[]edit{{"core/internal/redisconn/probe.go", "callClient(conn.Close)", "conn.Close()"}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_ClosePanics/Cluster"},
	},
	{
		"a panic in the first probe of a RedLock node ends the process",
		[]edit{{"core/internal/redisconn/silence.go", "go tryClient(", "go func(fn func()) { fn() }("}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_ClosePanics/RedLock"},
	},
	{
		"a panic in the lookup of a Sentinel's master ends the process",
		[]edit{{"core/internal/redisconn/sentinel.go", "go tryClient(", "go func(fn func()) { fn() }("}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_ClosePanics/Sentinel"},
	},
	{
		"a panic in the probe of the last known master ends the process",
		[]edit{{"core/internal/redisconn/sentinel.go", "tryClient(func() { lastKnown <- m.pingDirectly(*addr) })", "lastKnown <- m.pingDirectly(*addr)"}},
		test{pkg: "core/internal/redisconn", name: "TestProbe_PanicAtLastKnownMasterIsNoOutage"},
	},
	{
		"a hung sentinel counts as an outage of the master",
		[]edit{{"core/internal/redisconn/sentinel.go", "state: (<-lastKnown).state", "state: stateDown"}},
		test{pkg: "fallback", name: "TestNoOutage_OneSentinelHangs"},
	},
	{
		"a panic in a slow lookup of the slots ends the process",
		[]edit{{"core/internal/redisconn/lookup.go", "go tryClient(", "go func(fn func()) { fn() }("}},
		test{pkg: "core/internal/redisconn", name: "TestPanic_InSlowLookupOfSlotsIsAnError"},
	},
	{
		"a panic in the Close of a subscription ends the process",
		[]edit{{"core/internal/redisconn/pubsub.go", "callClient(sub.Close)", "sub.Close()"}},
		test{pkg: "core/internal/redisconn", name: "TestPanic_InCloseOfSubscriptionIsAnError"},
	},
	{
		"a panic in a probe is not logged",
		[]edit{{"core/internal/redisconn/panics.go", "_ = callClient(func() error { fn(); return nil })", "defer func() { _ = recover() }()\nfn()"}},
		test{pkg: "core/internal/redisconn", name: "TestPanic_InProbeIsLogged"},
	},
	{
		"a panic on the subscription is not logged",
		[]edit{{"core/internal/redisconn/pubsub.go", `w.guard.Call("Redis client (pub/sub)", fn)`, "func() bool { defer func() { _ = recover() }(); fn(); return true }()"}},
		test{pkg: "core/internal/redisconn", name: "TestPanic_InSubscriptionMakesWaitersPoll/first_connection"},
	},
	{
		"a large result shares a pipeline",
		[]edit{{"core/internal/redisconn/request.go", " || r.Size > maxSharedSize", ""}},
		test{pkg: "core/internal/redisconn", name: "TestPipeline_LargeResultGoesAlone"},
	},
	{
		"a large result that Redis refuses leaves no completion",
		[]edit{{"core/internal/redisstore/release.go", "after.Result = nil", "after = driver.After{}"}},
		test{pkg: "core/internal/redisstore", name: "TestRelease_ResultTooLarge"},
	},
}
