package mutants

// chargedTwice matches what the audit of the provider's ledger reports for a double charge.
const chargedTwice = "charges: 2, tickets: 1"

// checkoutMutants are in an example, because users copy it to charge cards.
var checkoutMutants = []mutant{
	{
		"a second click pays a paid order",
		[]edit{{"examples/checkout/attempts.go", `case state != "unpaid":`, "case false:"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/Race"},
	},
	{
		"another card is charged after a lost reply",
		[]edit{{"examples/checkout/attempts.go", "return errPaying", ""}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/LostReply"},
	},
	{
		"a key that the provider has forgotten is charged again",
		[]edit{{"examples/checkout/attempts.go", "if isStale {", "if false {"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/ForgottenKey"},
	},
	{
		"concurrent webhooks deliver twice",
		[]edit{{"examples/checkout/attempts.go", "+s.forUpdate(), key)", ", key)"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/ConcurrentWebhooks"},
	},
	{
		"a failure event frees an order that is charged",
		[]edit{{"examples/checkout/webhook.go", "s.settleUnlessPending(ctx, changed.Reference)", "s.recordAttempt(ctx, changed.Reference, false)"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/PendingCompletedBeforeFailureEvent"},
	},
	{
		"the expiry takes another lock than the routes",
		[]edit{{"examples/checkout/jobs.go", `JoinKey("order",`, `JoinKey("orders",`}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/Expiry"},
	},
	{
		"a stale holder cancels an order",
		[]edit{{"examples/checkout/attempts.go", "sqllock.FenceAllowDegraded(ctx, s.dialect.Tx(tx), orderLease)", "orderLease.Context().Err()"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/StaleHolder"},
	},
	{
		"a payment overwrites a cancellation",
		[]edit{{"examples/checkout/attempts.go", "+s.forUpdate(), order)", ", order)"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/WriterWithoutLock"},
	},
	{
		"a timeout frees an order that is charged",
		[]edit{{"examples/checkout/provider.go", ", isStoredRefusal(err):", ", isStoredRefusal(err), errors.Is(err, context.DeadlineExceeded):"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/ChargeTimeout", report: chargedTwice},
	},
	{
		"a failed fetch frees an order that is charged",
		[]edit{{"examples/checkout/provider.go", "return false, err\n\t}\n\n\tisAbandoned", "return false, nil\n\t}\n\n\tisAbandoned"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/FailedFetchOrCancellation", report: chargedTwice},
	},
	{
		"a replayed 400 of a cancellation frees an order",
		[]edit{{"examples/checkout/provider.go", "if hasCode(err, \"payment_ended\") {", "if isStoredRefusal(err) { return false, nil } else if hasCode(err, \"payment_ended\") {"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/FailedFetchOrCancellation", report: "can still succeed"},
	},
	{
		"a 400 that is not stored frees an order that is charged",
		[]edit{{"examples/checkout/provider.go", " && refusal.isReplayed", ""}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/FailedRepeat", report: chargedTwice},
	},
	{
		"a repeat with other parameters frees an order that is charged",
		[]edit{{"examples/checkout/provider.go", " && refusal.Code != \"other_parameters\"", ""}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/OtherParameters", report: "charges: 1, tickets: 0"},
	},
	{
		"a spent card token blocks its order",
		[]edit{{"examples/checkout/provider.go", ", isStoredRefusal(err):", ":"}},
		test{pkg: "examples/checkout", name: "TestCheckout_Postgres/SpentToken"},
	},
	{
		"anyone can sign a webhook if the secret is not set",
		[]edit{{"examples/checkout/provider.go", `p.webhookSecret != "" && `, ""}},
		test{pkg: "examples/checkout", name: "TestHasSigned_EmptySecret"},
	},
}
