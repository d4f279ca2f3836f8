package mutants

const paymentsService = "examples/payments/service.go"

// paymentsMutants are in an example, because users copy it as their service.
var paymentsMutants = []mutant{
	{
		"a shutdown cancels a payment whose client has left",
		[]edit{{paymentsService, "locks.WaitIdle(ctx)", "nil"}},
		test{pkg: "examples/payments", name: "TestShutDown_WaitsForAHandlerWithoutAClient"},
	},
	{
		"a blocked payment keeps its locks and its connection",
		[]edit{{paymentsService, "context.WithTimeout(c.Request.Context(), payTimeout)", "context.WithCancel(c.Request.Context())"}},
		test{pkg: "examples/payments", name: "TestHandlePayment_BlockedPaymentEnds"},
	},
}
