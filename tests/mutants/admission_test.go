package mutants

var admissionMutants = []mutant{
	{
		"a stuck lock is never reported",
		[]edit{{"internal/admit/admission.go", "\t\tkeptkey.MarkRequest(a.ctx)\n", ""}},
		test{pkg: "httplock", name: "TestStuck/HTTP1.1/a_handler_hangs"},
	},
	{
		"a stream is reported as a stuck lock",
		[]edit{{"internal/admit/rpc/server.go", "\ts.streamGuard.ForStreams = true\n", ""}},
		test{pkg: "grpclock", name: "TestStuck/stream_by_its_metadata/a_handler_hangs"},
	},
	{
		"a retry runs again before the period of WithReplay has ended",
		[]edit{{"internal/admit/admission.go", "a.releaseLeases(response, a.guard.Replay)",
			"a.releaseLeases(response, min(a.guard.Replay, time.Hour))"}},
		test{pkg: "internal/admit", name: "TestRelease_KeepsTheKeyForItsWholePeriod"},
	},
	{
		"after MarkDone under a short cooldown the key is never released",
		[]edit{{"internal/admit/admission.go", " && a.guard.Cooldown >= minResultKeep", ""}},
		test{pkg: "internal/admit", name: "TestRelease_KeepsTheKeyForItsWholePeriod"},
	},
	{
		"under a cooldown the resource's lock ignores WithAcquire",
		[]edit{{"internal/admit/guard.go", "second, \"\", !r.OverBudget, options)", "second, \"\", !r.OverBudget, nil)"}},
		test{pkg: "internal/admit", name: "TestCooldown_BothKeysHaveTheTTL"},
	},
	{
		"a timeout frees the key of a handler that is still running",
		[]edit{{"internal/admit/admission.go", "if isLoss(context.Cause(a.ctx)) && timer.Stop() {", "if timer.Stop() {"}},
		test{pkg: "internal/admit", name: "TestAbandon_KeepsTheResourceForItsTTL"},
	},
	{
		"a detached handler continues after an outer lease has reached its maximum time",
		[]edit{{"internal/admit/admission.go", "!confirmed.Load() || isLoss(cause)", "!confirmed.Load() || errors.Is(cause, core.ErrLost)"}},
		test{pkg: "internal/admit", name: "TestEnter_DetachedHandlerEndsWithAnOuterLease"},
	},
	{
		"a route that refuses degraded locks runs with a degraded lock on its resource",
		[]edit{{"internal/admit/admission.go", "if g.RefuseDegraded && lease.Degraded() {",
			"if i == 0 && g.RefuseDegraded && lease.Degraded() {"}},
		test{pkg: "internal/admit", name: "TestRefuseDegraded_EitherKeyOfACooldown"},
	},
	{
		"a route that refuses degraded locks responds busy while a breaker is half-open",
		[]edit{{"internal/admit/admission.go", "b.State != \"closed\"", "b.State == \"open\""}},
		test{pkg: "internal/admit", name: "TestRefuseDegraded_TakenKey"},
	},
	{
		"a route that refuses degraded locks replays nothing while any breaker is open",
		[]edit{{"internal/admit/admission.go", " && !held.Completed", ""}},
		test{pkg: "internal/admit", name: "TestRefuseDegraded_TakenKey"},
	},
	{
		"the outermost of three locks takes the rejection by the innermost for a success",
		[]edit{{"internal/admit/outcome.go", "for a := findAdmission(ctx); a != nil; a = admissionOf(a.outer) {",
			"if a := findAdmission(ctx); a != nil {"}},
		test{pkg: "internal/admit", name: "TestMarkRejected_ReachesEveryAdmission"},
	},
	{
		"under WithFingerprint a DELETE gets the response to a PUT",
		[]edit{{"internal/admit/web/fingerprint.go", "[]byte(\"custom\"), []byte(r.Method), ", "[]byte(\"custom\"), "}},
		test{pkg: "internal/admit/web", name: "TestFingerprint_CoversMethodAndPath/custom"},
	},
	{
		"the upload of a file under another name gets the response to the first",
		[]edit{{"internal/admit/web/fingerprint.go", "[]byte(field), []byte(header.Filename), ", "[]byte(field), "}},
		test{pkg: "internal/admit/web", name: "TestFingerprint_CoversParsedFiles"},
	},
	{
		"orders 1, 10 and 100 share a lock under Int",
		[]edit{{"internal/admit/canonical.go", `strings.TrimLeft(digits, "0")`, `strings.Trim(digits, "0")`}},
		test{pkg: "internal/admit", name: "TestCanonical_Spellings"},
	},
	{
		"in gin a lock that no handler follows goes unnoticed",
		[]edit{{"ginlock/chain.go", "int(current) + 1", "int(current)"}},
		test{pkg: "ginlock", name: "TestPlacement_NoHandlerFollows"},
	},
	{
		"in gin a request without a route is reported as a misplaced lock",
		[]edit{{"ginlock/middleware.go", "if hasRoute {", "if true {"}},
		test{pkg: "ginlock", name: "TestPlacement_RightPlaceLogsNothing"},
	},
	{
		"in gin the handler runs outside its lock after a panic",
		[]edit{{"ginlock/chain.go", "c.Abort()", ""}},
		test{pkg: "ginlock", name: "TestPanic_HandlerDoesNotRunOutsideTheLock"},
	},
	{
		"in gin a panic aborts the request that has reused its context",
		[]edit{{"ginlock/chain.go", "return c.Request })", "return r })"}},
		test{pkg: "ginlock", name: "TestPanic_RecycledContextIsNotAborted"},
	},
	{
		"in gin a panic turns a buffered success into a 500 with its body",
		[]edit{{"ginlock/chain.go", " || c.Writer.Size() > 0", ""}},
		test{pkg: "tests/stacks", name: "TestGinPanic_StatusMatchesTheBody"},
	},
	{
		"in gin a panic behind a buffering timeout gets an empty 200",
		[]edit{{"ginlock/chain.go", "c.Writer.Size() > 0", "c.Writer.Size() >= 0"}},
		test{pkg: "tests/stacks", name: "TestGinPanic_StatusMatchesTheBody"},
	},
	{
		"XML inside a JSON body binds another order than the locked one",
		[]edit{{"internal/admit/web/internal/extract/json.go", "if isXML && hasXMLElement(body) {", "if false {"}},
		test{pkg: "echolock", name: "TestKeys_BoundStruct/XML_inside_JSON"},
	},
	{
		"a form that overrides its method gets 500",
		[]edit{{"internal/admit/web/internal/extract/form.go", "|| len(r.PostForm) > 0", "|| r.Method == methodQuery && len(r.PostForm) > 0"}},
		test{pkg: "tests/stacks", name: "TestMethodOverride_FormIsReplayed"},
	},
	{
		"all consumed forms of a QUERY have one fingerprint",
		[]edit{{"internal/admit/web/internal/extract/form.go", "hasFormMethod(r) && r.PostForm != nil", "r.PostForm != nil"}},
		test{pkg: "internal/admit/web", name: "TestForm_BodyOfOtherMethodsIsNotAParsedForm"},
	},
	{
		"a middleware logs a conflict once for each key",
		[]edit{{"internal/admit/misuse.go", `quotedValue.ReplaceAllString(text, "")`, `regexp.MustCompile("^(.*?)"+quotedValue.String()).ReplaceAllString(text, "$1")`}},
		test{pkg: "internal/admit", name: "TestRefuse_LogsConflictsOfAllKeysAsOneMistake/middleware"},
	},
	{
		"RefusalOf logs a conflict once for each key",
		[]edit{{"internal/admit/misuse.go", "quotedKey.ReplaceAllString(", `regexp.MustCompile("^"+quotedKey.String()).ReplaceAllString(`}},
		test{pkg: "internal/admit", name: "TestRefuse_LogsConflictsOfAllKeysAsOneMistake/handler"},
	},
	{
		"ErrorOf tells a client to repeat work that an outage has interrupted",
		[]edit{{"internal/admit/handler_error.go", "\tif lost := Loss(ctx, err); lost != nil {",
			"\tif errors.Is(err, core.ErrUnavailable) {\n\t\treturn g.Refuse(ctx, err)\n\t}\n\tif lost := Loss(ctx, err); lost != nil {"}},
		test{pkg: "tests/rpc", name: "TestErrorOf_Statuses/lost,_in_an_outage"},
	},
	{
		"ErrorOf tells a client to repeat finished work whose lease was lost",
		[]edit{{"internal/admit/handler_error.go", "case isLoss(cause) && isRefusal(err):", "case isLoss(cause):"}},
		test{pkg: "tests/rpc", name: "TestErrorOf_SuccessAfterALostLease"},
	},
	{
		"ErrorOf hides a lost lease behind the handler's status",
		[]edit{{"grpclock/status.go", "err.(interface{ GRPCStatus() *status.Status }); isStatus", "status.FromError(err); isStatus"}},
		test{pkg: "tests/rpc", name: "TestErrorOf_Statuses/lost,_joined_to_a_status"},
	},
	{
		"an outer WithReplay stores the status of ErrorOf",
		[]edit{{"contrib/connectlock/status.go", "return newError(e.Status, e)", "return newError(e.Status, hiddenCause{e.Error(), e.Unwrap()})"},
			{"contrib/connectlock/status.go", "// reject returns a rejection", "type hiddenCause struct {\n\ttext string\n\terr error\n}\n\n" +
				"func (h hiddenCause) Error() string { return h.text }\nfunc (h hiddenCause) Unwrap() error { return h.err }\n\n// reject returns a rejection"}},
		test{pkg: "tests/rpc", name: "TestErrorOf_Statuses/busy/under_WithReplay"},
	},
	{
		"Int in fiber accepts XML inside JSON",
		[]edit{{"contrib/fiberlock/fields.go", " && len(keyErr.Values) > 0", ""}},
		test{pkg: "contrib/fiberlock", name: "TestKeys_CanonicalRejectsXMLInsideJSON"},
	},
	{
		"behind the OpenTelemetry plugin of grpc-go, a retry charges again",
		[]edit{{"grpclock/transport.go", "stream = embeddedStream(stream)", "stream = nil"}},
		test{pkg: "tests/rpc", name: "TestPlugin_HandlerOutlivesItsClient"},
	},
	{
		"behind the OpenTelemetry plugin of grpc-go, a handler ignores the deadline of its server",
		[]edit{{"grpclock/transport.go", "stream = embeddedStream(stream)", "return ctx"}},
		test{pkg: "tests/rpc", name: "TestPlugin_HandlerEndsAtTheServersDeadline"},
	},
}
