package mutants

// webhookMutants are in an example, because users copy it to book payments.
var webhookMutants = []mutant{
	{
		"a failed read responds 200 and loses a payment",
		[]edit{{
			"examples/webhook/main.go",
			"http.StatusServiceUnavailable)\n\t\t\treturn\n\t\t}\n\t\tif isBooked {",
			"http.StatusOK)\n\t\t\treturn\n\t\t}\n\t\tif isBooked {",
		}},
		test{pkg: "examples/webhook", name: "TestService_FailedReadRunsAgain"},
	},
}
