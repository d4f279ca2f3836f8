package mutants

const frameworksService = "examples/frameworks/service.go"

var frameworksRun = test{pkg: "examples/frameworks", name: "TestRun_EmbeddedRedis", report: "two payments of order 42 overlapped"}

// frameworksMutants check that the example notices a missing lock, as its README says.
var frameworksMutants = []mutant{
	{
		"the gin route has no lock",
		[]edit{{frameworksService, `ginlock.ByParam("order")`, `ginlock.ByParam("order", ginlock.WithSkipper(func(*gin.Context) bool { return true }))`}},
		frameworksRun,
	},
	{
		"the echo route has no lock",
		[]edit{{frameworksService, `echolock.ByParam("order")`, `echolock.ByParam("order", echolock.WithSkipper(func(echo.Context) bool { return true }))`}},
		frameworksRun,
	},
	{
		"the gRPC method has no lock",
		[]edit{{frameworksService, "grpclock.WithMethods(methodPay)", `grpclock.WithMethods("/shop.Orders/Other")`}},
		frameworksRun,
	},
}
