//go:build requirements

package docs

// Only the pages and the tests in testdata import these packages. go mod tidy does not look there, and
// would drop their modules.
import (
	_ "github.com/danielgtaylor/huma/v2/adapters/humachi"
	_ "github.com/danielgtaylor/huma/v2/adapters/humago"
	_ "github.com/gin-contrib/timeout"
	_ "github.com/labstack/echo-otel/v5"
	_ "github.com/prometheus/client_golang/prometheus/promhttp"
	_ "github.com/zeromicro/go-zero/rest"
	_ "go.opentelemetry.io/contrib/instrumentation/github.com/gin-gonic/gin/otelgin"
	_ "go.opentelemetry.io/contrib/instrumentation/github.com/labstack/echo/otelecho"
	_ "go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	_ "go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	_ "go.opentelemetry.io/otel/exporters/prometheus"
)
