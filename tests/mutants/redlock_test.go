package mutants

var redlockMutants = []mutant{
	{
		"Complete succeeds with the result on a minority of the nodes",
		[]edit{{"core/internal/redlock/release.go", " && !completes", ""}},
		test{pkg: "core/internal/redlock", name: "TestMajority_DecidesEachCall"},
	},
	{
		"Release succeeds although a majority may still have the hold",
		[]edit{{"core/internal/redlock/release.go", "held+lost >= r.quorum", "held+lost > 0"}},
		test{pkg: "core/internal/redlock", name: "TestMajority_DecidesEachCall"},
	},
	{
		"a result that the majority has rejected is replayed",
		[]edit{{"core/internal/redlock/release.go", "released && completes", "completes"}},
		test{pkg: "core/internal/redlock", name: "TestRelease_LostHolderStoresNoResult"},
	},
	{
		"an extended hold outlasts the quarantine of the nodes that lose it",
		[]edit{{"core/internal/redlock/extend.go", "r.checkSupported(h)", "r.configErr"}},
		test{pkg: "core/internal/redlock", name: "TestExtend_BeyondMaxTTL"},
	},
	{
		"a lock is granted with a fencing token that the next one may not exceed",
		[]edit{{"core/internal/redlock/fence.go", "err = r.extend(ctx, h, deadline)", "_ = r.extend(ctx, h, deadline)"}},
		test{pkg: "core/internal/redlock", name: "TestMajority_MustReceiveTheFence"},
	},
	{
		"a renewal that times out revives a hold that the majority has lost",
		[]edit{{"core/internal/redlock/extend.go", "confirmed = err == nil", "confirmed = !errors.Is(err, driver.ErrLost)"}},
		test{pkg: "core/internal/redlock", name: "TestExtend_UndecidedRenewalRevivesNothing"},
	},
	{
		"a lease is lost when a minority of the nodes lose their data",
		[]edit{{"core/internal/redlock/broadcast.go", "nodes > len(r.nodes)-r.quorum", "nodes >= len(r.nodes)-r.quorum"}},
		test{pkg: "core/internal/redlock", name: "TestMajority_DecidesEachCall"},
	},
	{
		"Close does not wait for a slow node",
		[]edit{{"core/internal/redlock/close.go", "\t\twg.Go(n.awaitIdle)\n", ""}},
		test{pkg: "core/internal/redlock", name: "TestClose_SlowNodeGetsTheCompletion"},
	},
	{
		"Close does not wait for the retry of a completion",
		[]edit{{"core/internal/redlock/close.go", " && (len(n.retries) == 0 || n.isDown())", ""}},
		test{pkg: "core/internal/redlock", name: "TestClose_NodeThatARivalHeldGetsTheCompletion"},
	},
	{
		"Close gives up on a node that is 400 ms away",
		[]edit{{"core/internal/redlock/close.go", "closeTimeout = 900", "closeTimeout = 100"}},
		test{pkg: "core/internal/redlock", name: "TestClose_SlowNodeGetsTheCompletion/400ms"},
	},
	{
		"a completion does not wait for a rival that has lost the vote",
		[]edit{{"core/internal/redlock/release.go", "min(driver.TripLimit, time.Until(keepUntil))", "0"}},
		test{pkg: "core/internal/redlock", name: "TestOnce_RaceAcrossRegionsReachesAllNodes"},
	},
	{
		"a failing node is never logged",
		[]edit{{"core/internal/redlock/restart.go", "\t\tr.logFailingNodes(replies)\n", ""}},
		test{pkg: "core/internal/redlock", name: "TestFailingNode_IsLogged"},
	},
	{
		"a slow node is logged as a failing node",
		[]edit{{"core/internal/redlock/failing.go", "n.repliedToProbe.Swap(false)", "replies[i].err == nil"}},
		test{pkg: "core/internal/redlock", name: "TestFailingNode_HealthyWorkIsSilent/a_slow_node"},
	},
	{
		"two failing nodes of five are not logged",
		[]edit{{"core/internal/redlock/failing.go", "r.preventsMajority(len(failed))", "len(failed) > 1"}},
		test{pkg: "core/internal/redlock", name: "TestFailingNode_TwoOfFiveAreLogged"},
	},
}
