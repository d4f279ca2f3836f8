package mutants

var engineMutants = []mutant{
	// The backend keeps a hold for as long as its holder believes.
	{
		"two holders overlap, because a lease counts from the reply to its grant",
		[]edit{{"core/hold.go", "leaseDeadline(w.Since, w.TTL)", "leaseDeadline(now, w.TTL)"}},
		test{pkg: "core", name: "TestDeadline_PassesBeforeTheKeyIsFree/grant,_mutex"},
	},
	{
		"two holders overlap, because a lease counts from the reply to its renewal",
		[]edit{{"core/renewal.go", "sent := time.Now()\n\tgrant, err := locks.callExtend(ctx, request)",
			"grant, err := locks.callExtend(ctx, request)\n\tsent := time.Now()"}},
		test{pkg: "core", name: "TestDeadline_PassesBeforeTheKeyIsFree/renewal,_mutex"},
	},
	{
		"two holders overlap if the server's clock runs fast",
		[]edit{{"core/hold.go", "sent.Add(ttl - ttl/100 -", "sent.Add(ttl -"}},
		test{pkg: "core", name: "TestDeadline_PassesBeforeTheKeyIsFree/grant,_reader"},
	},
	{
		"two holders overlap if the server rounds an expiry down",
		[]edit{{"core/hold.go", " - 2*time.Millisecond", ""}},
		test{pkg: "core", name: "TestDeadline_PassesBeforeTheKeyIsFree/grant,_permit"},
	},
	{
		"two holders overlap, because Extend lengthens the lease but not the lock",
		[]edit{{"core/renewal.go", "request.TTL = ttl", ""}},
		test{pkg: "core", name: "TestDeadline_PassesBeforeTheKeyIsFree/long_Extend,_mutex"},
	},
	{
		"two holders overlap, because a hand-off starts the TTL again",
		[]edit{{"core/handoff.go", "next.trace.handedOff = true", "next.trace.handedOff, h.deadline = true, leaseDeadline(now, h.TTL)"}},
		test{pkg: "core", name: "TestDeadline_PassesBeforeTheKeyIsFree/hand-off,_mutex"},
	},
	{
		"hand-offs go on while another process holds the key",
		[]edit{{"core/handoff.go", "age := time.Duration(locks.instantOf(now) - h.grantedAt)", "age := now.Sub(h.began)"}},
		test{pkg: "core", name: "TestHandOff_ChainEnds"},
	},
	{
		"Acquire returns a lease that has already expired",
		[]edit{{"core/reply.go", "!time.Now().Before(leaseDeadline(w.Since, w.TTL))", "false"}},
		test{pkg: "core", name: "TestAcquire_ReplyAfterTheTTLGrantsNothing/mutex"},
	},
	{
		"a paused holder re-enters its expired lease",
		[]edit{{"core/lease.go", "l.hold.key.expireHoldsLocked()", ""}},
		test{pkg: "core", name: "TestDeadline_PassesWithoutItsTimer"},
	},
	{
		"a paused reader re-enters its expired lease, because another was extended",
		[]edit{{"core/renewal.go", "h.key.holds.reorder(h)", ""}},
		test{pkg: "core", name: "TestDeadline_PassesWithoutItsTimer"},
	},

	// A renewed lease is kept.
	{
		"a lease on a distant server expires before its first renewal",
		[]edit{{"core/hold.go", "h.planRenewalLocked(w.Since)", "h.planRenewalLocked(now)"}},
		test{pkg: "core", name: "TestRenewal_KeepsUpWithLateReplies"},
	},
	{
		"a lease on a distant server expires between renewals",
		[]edit{{"core/renewal.go", "h.planRenewalLocked(sent)", "h.planRenewalLocked(time.Now())"}},
		test{pkg: "core", name: "TestRenewal_KeepsUpWithLateReplies"},
	},
	{
		"a lease expires, because the holder before the hand-off did not renew",
		[]edit{{"core/handoff.go", "h.renew != next.renew", "false"}},
		test{pkg: "core", name: "TestHandOff_StartsRenewal"},
	},
	{
		"a shutdown cancels a payment, because WaitIdle returns while one lock is held",
		[]edit{{"core/idle.go", "locks.activeHolds == 0", "locks.activeHolds <= 1"}},
		test{pkg: "core", name: "TestWaitIdle_WaitsForEveryRelease"},
	},
	{
		"a shutdown cancels a payment, because WaitIdle begins to close the engine",
		[]edit{{"core/idle.go", "stop := locks.lockWhen(", "locks.beginClose()\nstop := locks.lockWhen("}},
		test{pkg: "core", name: "TestWaitIdle_DeadlineCancelsNoLease"},
	},
	{
		"a lease expires while Close waits for its work",
		[]edit{{"core/close.go", "lease.cancelLocked(ErrClosed)", "lease.cancelLocked(ErrClosed)\nh.stopRenewalLocked()"}},
		test{pkg: "core", name: "TestClose_RenewsUntilTheRelease"},
	},
	{
		"the release of an overdue reentrant lease stops the renewal of the outer one",
		[]edit{{"core/hold.go", "if !lease.overdue {", "if h.timelyLeases > 0 {"}},
		test{pkg: "core", name: "TestMaxHold_OuterLeaseIsRenewedAfterAnOverdueRelease"},
	},

	// A result belongs to the request that produced it.
	{
		"a waiter repeats work that has just been completed",
		[]edit{{"core/handoff.go", " || h.after != nil", ""}},
		test{pkg: "core", name: "TestHandOff_NotAfterComplete"},
	},
	{
		"different work gets the result of a holder after a hand-off",
		[]edit{{"core/handoff.go", "wanted := next.Hold", "wanted := next.Hold; wanted.Fingerprint = h.Fingerprint"}},
		test{pkg: "core", name: "TestHandOff_ResultKeepsItsFingerprint"},
	},
	{
		"different work gets a result that is not yet stored",
		[]edit{{"core/completion.go", "c.hold.Fingerprint", `""`}},
		test{pkg: "core", name: "TestComplete_PendingResultStaysWithItsWork/mutex"},
	},
	{
		"one caller changes the result that the next one gets",
		[]edit{{"core/acquire.go", "busy.Result = bytes.Clone(", "_ = bytes.Clone("}},
		test{pkg: "core", name: "TestComplete_PendingResultStaysWithItsWork/mutex"},
	},

	// A holder learns that it may not have been alone.
	{
		"Once returns nil although another caller may have run",
		[]edit{{"core/once.go", "completeErr, ErrLost, ", "completeErr, "}},
		test{pkg: "core", name: "TestLoss_IsReportedWhenTheWorkEnds/Once,_mutex"},
	},
	{
		"a late reply revives a lost lease",
		[]edit{{"core/renewal.go", "return h.lost // a late reply revives nothing", "h.lost = nil\nreturn nil"}},
		test{pkg: "core", name: "TestExtend_LateReplyRevivesNothing"},
	},
	{
		"the next holder starts before the lost lease's context ends",
		[]edit{{"core/hold.go", "\t\tlease.cancelLocked(cause)\n", ""}},
		test{pkg: "core", name: "TestLoss_CancelsBeforeTheNextHolder"},
	},
	{
		"a lost key goes unnoticed after a long Extend",
		[]edit{{"core/renewal.go", "at := leaseDeadline(sent, h.TTL).Add(", "at := h.deadline.Add("}},
		test{pkg: "core", name: "TestExtend_LossIsStillNoticed"},
	},
	{
		"a reentrant lease works on after the loss of its key",
		[]edit{{"core/hold.go", "range h.leases {", "range h.leases[:1] {"}},
		test{pkg: "core", name: "TestReentry_UnderADetachedContext/lost"},
	},
	{
		"a lost reader works on beside a writer of its process",
		[]edit{{"core/hold.go", "return h.Kind == Exclusive || other.Kind == Exclusive", "return other.Kind == Exclusive"}},
		test{pkg: "core", name: "TestLoss_IsProvedByTheNextGrant/writer_after_a_reader"},
	},
	{
		"a lost writer works on beside a reader of its process",
		[]edit{{"core/hold.go", "return h.Kind == Exclusive || other.Kind == Exclusive", "return h.Kind == Exclusive"}},
		test{pkg: "core", name: "TestLoss_IsProvedByTheNextGrant/resumed_reader_after_a_writer"},
	},
	{
		"a lost writer works on beside a resumed lease of its process",
		[]edit{{"core/hold.go", "return other.isGuest()", "return true"}},
		test{pkg: "core", name: "TestLoss_IsProvedByTheNextGrant/resumed_writer_after_a_writer"},
	},
	{
		"a stale grant ends the lease of the real holder",
		[]edit{{"core/hold.go", "loser = h", ""}},
		test{pkg: "core", name: "TestLoss_RepliesOvertakeEachOther"},
	},
	{
		"a lease outlives a ForceRelease that overtook its grant",
		[]edit{{"core/reply.go", "ks.generations.forces != w.seen.forces", "false"}},
		test{pkg: "core", name: "TestLoss_ForcedBeforeTheGrantArrives"},
	},
	{
		"a lost lease reports that it has time left",
		[]edit{{"core/lease.go", "l.released || !l.hold.activeLocked()", "l.released"}},
		test{pkg: "core", name: "TestLoss_IsNoticedByEveryHolder/grant,_mutex"},
	},
	{
		"Release hides a loss, because the holder before the hand-off released asynchronously",
		[]edit{{"core/hold.go", "= now, w.asyncRelease", "= now, h.asyncRelease || w.asyncRelease"}},
		test{pkg: "core", name: "TestHandOff_InheritsNoAsyncRelease"},
	},
	{
		"a lease that a fallback has renewed does not report Degraded",
		[]edit{{"core/renewal.go", "h.grant.Degraded = grant.Degraded", ""}},
		test{pkg: "core", name: "TestLease_BecomesDegraded"},
	},

	// A success is reported only when it is true.
	{
		"a second engine grants a held key without calling its backend",
		[]edit{{"core/reenter.go", "outer.locks == locks && ", ""}},
		test{pkg: "core", name: "TestReentry_OnlyIntoTheSameLock/another_engine,_mutex"},
	},
	{
		"a held key is granted to the holder of the same name under another prefix",
		[]edit{{"core/reenter.go", " && outer.hold.Key == w.Key", ""}},
		test{pkg: "core", name: "TestReentry_OnlyIntoTheSameLock/another_prefix,_mutex"},
	},
	{
		"one of several permits re-enters its key as an exclusive lock",
		[]edit{{"core/reenter.go", "held == Exclusive || held == w.Kind", "held != Shared || held == w.Kind"}},
		test{pkg: "core", name: "TestReentry_InEachMode"},
	},
	{
		"a reentrant lease begins during Close and is not canceled",
		[]edit{{"core/reenter.go", "w.locks.state != engineOpen", "false"}},
		test{pkg: "core", name: "TestReentry_UnderADetachedContext/closing"},
	},
	{
		"a late grant becomes a lease after Close",
		[]edit{{"core/reply.go", "case w.locks.state != engineOpen:", "case false:"}},
		test{pkg: "core", name: "TestClose_RollsBackALateGrant"},
	},
	{
		"Extend returns nil although the backend has failed",
		[]edit{{"core/renewal.go", `return keyError("extend", h.Key.Name, err)`, "return nil"}},
		test{pkg: "core", name: "TestDeadline_PassesBeforeTheKeyIsFree/grant,_mutex"},
	},
	{
		"Extend returns nil although the backend has panicked",
		[]edit{{"core/backend_calls.go", "err = errBackendPanic\n\tlocks.guard.Call(\"Backend.Extend\"", "\n\tlocks.guard.Call(\"Backend.Extend\""}},
		test{pkg: "core", name: "TestBackend_PanicExtendsNothing"},
	},
	{
		"Extend returns nil for a lease that was released meanwhile",
		[]edit{{"core/lease.go", "return l.pin() //", "return nil //"}},
		test{pkg: "core", name: "TestExtend_ReleasedBeforeTheReply"},
	},
	{
		"Once returns nil although the backend has dropped its value",
		[]edit{{"core/once.go", ", driver.ErrResultDropped)", ")"}},
		test{pkg: "core", name: "TestOnce_BackendDropsTheValue"},
	},
	{
		"Lead returns nil for work that was interrupted",
		[]edit{{"core/lead.go", "interrupted = leaseCtx.Err() != nil && ctx.Err() == nil", ""}},
		test{pkg: "core", name: "TestLead_InterruptedWorkIsNotDone"},
	},
	{
		"WithMaxHold restarts a leader without a warning",
		[]edit{{"core/lead.go", "c.logMaxHold(ctx)", ""}},
		test{pkg: "core", name: "TestLead_LogsMaxHoldOnceAMinute"},
	},
	{
		"WithMaxHold is logged at every rotation of a leader",
		[]edit{{"core/lead.go", "c.maxHoldLogged = time.Now()", ""}},
		test{pkg: "core", name: "TestLead_LogsMaxHoldOnceAMinute"},
	},
	{
		"the warning about WithMaxHold hides the failure of a leader",
		[]edit{{"core/lead.go", "time.Since(c.maxHoldLogged)", "time.Since(c.failureLogged)"},
			{"core/lead.go", "c.maxHoldLogged = time.Now()", "c.failureLogged = time.Now()"}},
		test{pkg: "core", name: "TestLead_LogsAFailureBetweenRotations"},
	},
	{
		"WithMaxHold is logged at the shutdown of a leader",
		[]edit{{"core/lead.go", "interrupted && reachedMaxHold", "interrupted || reachedMaxHold"}},
		test{pkg: "core", name: "TestLead_ShutdownUnderMaxHoldIsNotLogged"},
	},
	{
		"WithMaxHold is blamed for a leader's lost lease",
		[]edit{{"core/lead.go", "errors.Is(context.Cause(leaseCtx), ErrMaxHold)", "isAny(context.Cause(leaseCtx), ErrMaxHold, ErrLost)"}},
		test{pkg: "core", name: "TestLead_LostLeaseIsNotBlamedOnMaxHold"},
	},
	{
		"AcquireAll succeeds with a lease that is already lost",
		[]edit{{"core/acquire_all.go", "l.cause != nil", "false"}},
		test{pkg: "core", name: "TestAcquireAll_LeaseIsLostOnArrival"},
	},
	{
		"Export returns an owner token for a lock that only a fallback has",
		[]edit{{"core/export_owners.go", "l.Degraded()", "false"}},
		test{pkg: "core", name: "TestLease_BecomesDegraded"},
	},
	{
		"Transfer returns a token for a lock that only a fallback has",
		[]edit{{"core/transfer.go", `case grant.Degraded != ""`, "case false"}},
		test{pkg: "core", name: "TestLease_BecomesDegraded"},
	},
	{
		"Transfer returns nil although the key was lost",
		[]edit{{"core/transfer.go", `err = keyError("transfer", l.Key(), backendErr)`, "return nil"}},
		test{pkg: "core", name: "TestTransfer_LossFoundAtRelease"},
	},
	{
		"a transfer token works again under the resumed lease",
		[]edit{{"core/acquire.go", "w.resumption == nil", "true"}},
		test{pkg: "core", name: "TestResume_IsNotReentrant"},
	},

	// Fencing tokens grow.
	{
		"a hand-off repeats the fencing token",
		[]edit{{"core/handoff.go", "h.Fence++", ""}},
		test{pkg: "core", name: "TestHandOff_FenceGrows/ordinary"},
	},
	{
		"a quick hand-off issues the backend's next fencing token",
		[]edit{{"core/handoff.go", "h.Fence-h.grant.Fence >= age.Microseconds()", "false"}},
		test{pkg: "core", name: "TestHandOff_FenceGrows/released_at_once"},
	},
	{
		"a hand-off issues the next fencing token of a backend that is ahead of its clock",
		[]edit{{"core/hold.go", " || grant.Ahead", ""}},
		test{pkg: "core", name: "TestHandOff_FenceGrows/ahead_of_the_clock"},
	},
	{
		"a permit gets a smaller fencing token than an earlier one",
		[]edit{{"core/handoff.go", "h.Kind == Exclusive && ", ""}},
		test{pkg: "core", name: "TestHandOff_PermitGetsTheGreatestFence"},
	},
	{
		"a degraded lease gets a fencing token from a hand-off",
		[]edit{{"core/handoff.go", "h.Fence > 0", "h.Fence >= 0"}},
		test{pkg: "core", name: "TestHandOff_StaysDegraded"},
	},
	{
		"a callee gets the fencing token of the holder before the hand-off",
		[]edit{{"core/export_owners.go", "fence: l.fence", "fence: h.grant.Fence"}},
		test{pkg: "core", name: "TestHandOff_ExportsTheNewFence"},
	},
	{
		"Resume invents a fencing token on a backend that has none",
		[]edit{{"core/resume.go", " && parked.Fence > 0", ""}},
		test{pkg: "core", name: "TestResume_InventsNoFence"},
	},

	// A busy key and a failure are different errors.
	{
		"a silent backend is reported as a busy key",
		[]edit{{"core/refusal.go", "return errNoReply", "return &NotAcquiredError{Key: w.Key.Name}"}},
		test{pkg: "core", name: "TestWait_EndsBeforeTheFirstReply/400ms"},
	},

	// A tracer or logger does no harm.
	{
		"a tracer that panics ends the process",
		[]edit{{"core/locks.go", "locks.guard.Call(c.name, c.fn)", "c.fn()"}},
		test{pkg: "core", name: "TestTracer_Panics/Renewed"},
	},
	{
		"a tracer that blocks stops the renewal",
		[]edit{{"core/renewal.go", "\th.renewing = false\n",
			"h.traceRenewalLocked(sent, oldDeadline, err)\nlocks.unlockAndNotify()\nlocks.mu.Lock()\nh.renewing = false\n"}},
		test{pkg: "core", name: "TestTracer_Blocks/Renewed"},
	},

	// A caller may reuse the memory of its arguments.
	{
		"a lease is lost when its caller reuses the memory of the key",
		[]edit{{"core/acquire.go", "strings.Clone(key)", "strings.TrimPrefix(key, \"\")"}},
		test{pkg: "core", name: "TestAcquire_CopiesTheKey/lease"},
	},
	{
		"in an outage a fiber handler's Once drops an event, because fiber reuses the memory of the key",
		[]edit{{"core/acquire.go", "strings.Clone(key)", "strings.TrimPrefix(key, \"\")"}},
		test{pkg: "tests/stacks", name: "TestFiber_OnceWithAParamInAnOutage"},
	},
	{
		"another request gets the result when a caller reuses the memory of the fingerprint",
		[]edit{{"core/options.go", "\tfingerprint = strings.Clone(fingerprint)\n", ""}},
		test{pkg: "core", name: "TestWithFingerprint_CopiesItsArgument"},
	},

	// The report of a stuck lock.
	{
		"the process panics if a long job releases a lost lock during a renewal",
		[]edit{{"core/stuck.go", "!h.activeLocked() || ", ""}},
		test{pkg: "core", name: "TestStuck_LostAndReleasedDuringARenewal"},
	},
	{
		"a hung request with a shared lock is never reported",
		[]edit{{"core/stuck.go", "h.Kind == Limited", "h.Kind != Exclusive"}},
		test{pkg: "core", name: "TestStuck_SharedLock"},
	},
}
