package mutants

var pglockMutants = []mutant{
	{
		"after a short Extend another process takes a held key",
		[]edit{{"pglock/statements.go", "GREATEST(l.expires, `", "(`"}},
		test{pkg: "tests/pglock", name: "TestConformance_Driver/postgres/pgx/drivertest/Hold_MixedTTLs"},
	},
	{
		"a result is stored under the fingerprint of the previous request",
		[]edit{{"pglock/statements.go", "fingerprint = excluded.fingerprint, ", ""}},
		test{pkg: "tests/pglock", name: "TestConformance_Driver/postgres/pgx/drivertest/Result_BelongsToTheNextHolder"},
	},
	{
		"a release frees the key when the shortest remaining hold ends",
		[]edit{{"pglock/statements.go", "coalesce(max((", "coalesce(min(("}},
		test{pkg: "tests/pglock", name: "TestConformance_Driver/postgres/pgx/drivertest/Hold_MixedTTLs"},
	},
	{
		"an expired hold hides the result beside it",
		[]edit{{"pglock/row.go", "!e.Until.After(now)", "e.Until.IsZero()"}},
		test{pkg: "tests/pglock", name: "TestConformance_Driver/postgres/pgx/drivertest/Hold_MixedTTLs"},
	},
	{
		"a lock is granted although its commit has failed",
		[]edit{{"pglock/batch.go", "rows.Err(); err != nil {", "rows.Err(); err != nil && count == 0 {"}},
		test{pkg: "tests/pglock", name: "TestCommit_Fails/postgres/pgx"},
	},
	{
		"a late completion succeeds although another owner has taken the key",
		[]edit{{"pglock/protocol.go", "reply, err := s.claim(h, result); err != nil || reply.fence.Valid", "reply, err := s.claim(h, result); err != nil || reply.fence.Valid || reply.holders != nil"}},
		test{pkg: "tests/pglock", name: "TestRelease_LosesARace/postgres/pgx"},
	},
	{
		"the renewal of a joined hold sets the fencing token back",
		[]edit{{"pglock/statements.go", "GREATEST(l.fence, c.fence),\n\t\texpires", "coalesce(nullif(c.fence, 0), l.fence),\n\t\texpires"}},
		test{pkg: "tests/pglock", name: "TestFence_AheadOfTheClock/postgres/pgx"},
	},
	{
		"the release of a joined hold sets the fencing token back",
		[]edit{{"pglock/statements.go", "GREATEST(l.fence, c.fence),\n\t\tresult", "coalesce(nullif(c.fence, 0), l.fence),\n\t\tresult"}},
		test{pkg: "tests/pglock", name: "TestFence_AheadOfTheClock/postgres/pgx"},
	},
	{
		"a forced release forgets the fencing token",
		[]edit{{"pglock/statements.go", "result = NULL, expires", "fence = 0, result = NULL, expires"}},
		test{pkg: "tests/pglock", name: "TestFence_AheadOfTheClock/postgres/pgx"},
	},
	{
		"a service of the request gets the fencing token of the worker",
		[]edit{{"pglock/protocol.go", "cmp.Or(h.Fence, grant.Fence)", "cmp.Or(grant.Fence, h.Fence)"}},
		test{pkg: "tests/pglock", name: "TestFence_JoinAfterResume/postgres/pgx"},
	},
	{
		"a grant that arrives too late is not rolled back",
		[]edit{{"pglock/queue.go", "return errNoReply", "return errNoConnection"}},
		test{pkg: "pglock", name: "TestQueue_SentCallIsInconclusive"},
	},
	{
		"a call that has failed as unsent locks its key later",
		[]edit{{"pglock/queue.go", "q.removeLocked(c)\n\tq.startWorkerLocked()", "q.startWorkerLocked()"}},
		test{pkg: "pglock", name: "TestQueue_UnsentCallIsNeverSent"},
	},
	{
		"new requests get 503 during a write-back, because a late completion without a token holds up grants",
		[]edit{{"pglock/queue.go", " && !c.isLateWithoutToken", ""}},
		test{pkg: "pglock", name: "TestQueue_GrantsDoNotWaitForLateCompletionsWithoutToken"},
	},
	{
		"new requests get 503 during a write-back, because only its first statement is exempt",
		[]edit{{"pglock/protocol.go", "h.Owner = doneOwner", "h.Owner, s.isLateWithoutToken = doneOwner, false"}},
		test{pkg: "pglock", name: "TestAcquire_DuringAWriteBack"},
	},
	{
		"an overload costs responses, because every release is exempt",
		[]edit{{"pglock/protocol.go", "s.isLateWithoutToken = after.Late && h.Fence == 0", "s.isLateWithoutToken = true"}},
		test{pkg: "pglock", name: "TestAcquire_WhileAReleaseWaits"},
	},
	{
		"an overload costs responses, because a late completion with a token is exempt",
		[]edit{{"pglock/protocol.go", "after.Late && h.Fence == 0", "after.Late"}},
		test{pkg: "pglock", name: "TestOverload_StoresEveryResultWithinItsTTL", report: "before their TTL ended"},
	},
	{
		"new requests get 503 although the release that held them up has given up",
		[]edit{{"pglock/queue.go", "q.removeLocked(c)\n\tq.startWorkerLocked()", "q.removeLocked(c)"}},
		test{pkg: "pglock", name: "TestAcquire_AfterAReleaseGivesUp"},
	},
	{
		"an overload costs responses, because a release behind a late completion holds up no grant",
		[]edit{{"pglock/queue.go", "q.holdingUp > 0", "oldest.Value.(*call).holdsUpGrants()"}},
		test{pkg: "pglock", name: "TestQueue_NoGrantWhileAReleaseWaitsBehindLateCompletions"},
	},
	{
		"a release succeeds although another owner has taken the key",
		[]edit{{"pglock/statements.go", "::timestamptz > now()\n\tORDER BY c.key FOR UPDATE OF l", "::timestamptz > now()\n\tORDER BY c.key"}},
		test{pkg: "tests/pglock", name: "TestRelease_LosesARace/postgres/pgx"},
	},
	{
		"a panic in the Close of a connection ends the process",
		[]edit{{"pglock/pool.go", "_ = p.callDriver(", "_ = func(fn func() error) error { return fn() }("}},
		test{pkg: "tests/pglock", name: "TestDriverPanic_InClose"},
	},
}
