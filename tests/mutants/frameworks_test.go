package mutants

const frameworksService = "examples/frameworks/service.go"

var frameworksRun = test{pkg: "examples/frameworks", name: "TestRun_EmbeddedRedis", report: "two payments of order 42 overlapped"}

// frameworksMutants check that the example notices a missing lock, as its README says, and that
// its tests notice a service that is unsafe to copy or to add to.
var frameworksMutants = []mutant{
	{
		"the gin route has no lock",
		[]edit{{frameworksService, "ginlock.WithDetached()", "ginlock.WithSkipper(func(*gin.Context) bool { return true })"}},
		frameworksRun,
	},
	{
		"the echo route has no lock",
		[]edit{{frameworksService, "echolock.WithDetached()", "echolock.WithSkipper(func(echo.Context) bool { return true })"}},
		frameworksRun,
	},
	{
		"the gRPC method has no lock",
		[]edit{{frameworksService, "grpclock.WithDetached()", `grpclock.WithMethods("/shop.Orders/Other")`}},
		frameworksRun,
	},
	{
		"a client that leaves gin is charged twice",
		[]edit{{frameworksService, ", ginlock.WithDetached()", ""}},
		test{pkg: "examples/frameworks", name: "TestService_ClientLeavesDuringTheCharge/gin"},
	},
	{
		"a client that leaves echo is charged twice",
		[]edit{{frameworksService, ", echolock.WithDetached()", ""}},
		test{pkg: "examples/frameworks", name: "TestService_ClientLeavesDuringTheCharge/echo"},
	},
	{
		"a client that leaves gRPC is charged twice",
		[]edit{{frameworksService, ", grpclock.WithDetached()", ""}},
		test{pkg: "examples/frameworks", name: "TestService_ClientLeavesDuringTheCharge/gRPC"},
	},
	{
		"an added gin route has no authorization",
		[]edit{{frameworksService, "gin.Recovery(), auth)", "gin.Recovery())"}, {frameworksService, "ginlock.ByParam(", "auth, ginlock.ByParam("}},
		test{pkg: "examples/frameworks", name: "TestAddedRoute_IsAuthorized/gin"},
	},
	{
		"an added echo route has no authorization",
		[]edit{{frameworksService, "middleware.Recover(), auth)", "middleware.Recover())"}, {frameworksService, "echolock.ByParam(", "auth, echolock.ByParam("}},
		test{pkg: "examples/frameworks", name: "TestAddedRoute_IsAuthorized/echo"},
	},
	{
		"an added method has no lock",
		[]edit{{frameworksService, "grpclock.WithDetached()", "grpclock.WithDetached(), grpclock.WithMethods(methodPay)"}},
		test{pkg: "examples/frameworks", name: "TestAddedMethod_IsLocked"},
	},
	{
		"an added stream has no authorization",
		[]edit{{frameworksService, ", grpc.ChainStreamInterceptor(denyStreams)", ""}},
		test{pkg: "examples/frameworks", name: "TestAddedStream_IsDenied"},
	},
	{
		"the error of an added method is not logged",
		[]edit{{frameworksService, `slog.ErrorContext(ctx, "call failed", "method", info.FullMethod, "error", err)`, ""}},
		test{pkg: "examples/frameworks", name: "TestAddedMethod_FailureIsLoggedAndHidden"},
	},
	{
		"a timeout loses its code",
		[]edit{{frameworksService, "status.FromContextError(err).Code()", "codes.Unknown"}},
		test{pkg: "examples/frameworks", name: "TestAddedMethod_FailureIsLoggedAndHidden"},
	},
	{
		"a job runs beside a payment",
		[]edit{{frameworksService, "core.WithPrefix(prefix)", `core.WithPrefix("frameworks:lock:")`}},
		test{pkg: "examples/frameworks", name: "TestService_JobWithTheSamePrefixExcludesPayments"},
	},
}
