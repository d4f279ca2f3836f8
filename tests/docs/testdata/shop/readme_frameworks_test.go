package shop

import (
	"context"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/contrib/instrumentation/github.com/gin-gonic/gin/otelgin"
	"go.opentelemetry.io/contrib/instrumentation/github.com/labstack/echo/otelecho"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

type frameworksBlock func(*gin.Engine, *echo.Echo, redis.UniversalClient, echo.MiddlewareFunc, grpc.UnaryServerInterceptor) *grpc.Server

// frameworksBlocks are the example with three frameworks in each language.
var frameworksBlocks = map[string]frameworksBlock{
	"English": func(r *gin.Engine, e *echo.Echo, rdb redis.UniversalClient, echoAuth echo.MiddlewareFunc, grpcAuth grpc.UnaryServerInterceptor) *grpc.Server {
		//docs:block README.md echolock.ByParam(
		return server
	},
	"Chinese": func(r *gin.Engine, e *echo.Echo, rdb redis.UniversalClient, echoAuth echo.MiddlewareFunc, grpcAuth grpc.UnaryServerInterceptor) *grpc.Server {
		//docs:block README.zh-CN.md echolock.ByParam(
		return server
	},
}

// threeFrameworks is a running service with that block.
type threeFrameworks struct {
	redis *redistest.Server
	spans *tracetest.SpanRecorder
	// pay has a payment for each framework. It returns an HTTP status, also for gRPC.
	pay map[string]func(user, order string) int
}

// withThreeFrameworks runs test on the block of each README. The service has set OpenTelemetry's
// global provider, and starts a span for each request.
func withThreeFrameworks(t *testing.T, test func(*testing.T, threeFrameworks)) {
	for language, setUp := range frameworksBlocks {
		t.Run(language, func(t *testing.T) {
			s := threeFrameworks{redis: redistest.Start(t), spans: tracetest.NewSpanRecorder()}
			otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(s.spans)))
			t.Cleanup(func() { otel.SetTracerProvider(noop.NewTracerProvider()) })

			r, e := gin.New(), echo.New()
			r.Use(otelgin.Middleware("shop"))
			e.Use(otelecho.Middleware("shop"))
			server := setUp(r, e, s.redis.Client(), echo.WrapMiddleware(httpAuth), tracedGRPCAuth)
			closeDefaultEngine(t)

			overHTTP := func(client webClient) func(user, order string) int {
				return func(user, order string) int {
					return client.do(http.MethodPost, "/orders/"+order+"/pay", "", "User", user).status
				}
			}
			orders := serveGRPC(t, server)
			statuses := map[codes.Code]int{codes.OK: http.StatusCreated, codes.Aborted: http.StatusConflict, codes.Unauthenticated: http.StatusUnauthorized}
			s.pay = map[string]func(user, order string) int{
				"gin":  overHTTP(serveWeb(t, r)),
				"echo": overHTTP(serveWeb(t, e)),
				"gRPC": func(user, order string) int { return statuses[orders.pay(order, "user", user)] },
			}
			test(t, s)
		})
	}
}

// tracedGRPCAuth also starts the request's span, because the block creates the server.
func tracedGRPCAuth(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	ctx, span := otel.Tracer("shop").Start(ctx, info.FullMethod, trace.WithSpanKind(trace.SpanKindServer))
	defer span.End()
	return grpcAuth(ctx, req, info, next)
}

// wantExclusion checks that a payment through each framework excludes one through each.
func (s threeFrameworks) wantExclusion(t *testing.T) {
	t.Helper()
	for first, payFirst := range s.pay {
		for second, paySecond := range s.pay {
			meanwhile := duringWork(t, func() [3]int {
				return [3]int{paySecond("bob", "42"), paySecond("bob", "43"), paySecond("", "42")}
			})
			wantEqual(t, "a payment through "+first, payFirst("ada", "42"), http.StatusCreated)
			wantEqual(t, "a duplicate, another order and an anonymous request through "+second+", during one through "+first,
				meanwhile(), [3]int{http.StatusConflict, http.StatusCreated, http.StatusUnauthorized})
		}
	}
}

func TestREADME_FrameworksExcludeEachOther(t *testing.T) {
	withThreeFrameworks(t, func(t *testing.T, s threeFrameworks) {
		s.wantExclusion(t)

		otherInstance, err := core.New(core.Redis(s.redis.Client()), core.WithPrefix("shop:lock:"))
		wantError(t, err, nil)
		defer otherInstance.Close(t.Context())
		lease, err := otherInstance.Acquire(t.Context(), "order:42")
		wantError(t, err, nil)
		defer lease.Release(t.Context())
		for framework, pay := range s.pay {
			wantEqual(t, framework+", while another instance holds order:42", pay("ada", "42"), http.StatusConflict)
		}
	})
}

func TestREADME_LockSpansAreChildrenOfTheRequest(t *testing.T) {
	withThreeFrameworks(t, func(t *testing.T, s threeFrameworks) {
		countWork(0)
		for framework, pay := range s.pay {
			s.spans.Reset()
			wantEqual(t, framework, pay("ada", "42"), http.StatusCreated)
			testwait.Until(t, "three spans of "+framework, func() bool { return len(s.spans.Ended()) == 3 })

			spans := s.spans.Ended()
			acquire, release, request := spans[0], spans[1], spans[2]
			wantEqual(t, framework+": the kind of the last span", request.SpanKind(), trace.SpanKindServer)
			for name, span := range map[string]sdktrace.ReadOnlySpan{"lock.acquire": acquire, "lock.release": release} {
				wantEqual(t, framework+": the name", span.Name(), name)
				wantEqual(t, framework+": the parent of "+name, span.Parent().SpanID(), request.SpanContext().SpanID())
			}
		}
	})
}

func TestREADME_ServesAfterRedisHasStopped(t *testing.T) {
	withThreeFrameworks(t, func(t *testing.T, s threeFrameworks) {
		countWork(0)
		wantEqual(t, "a payment before the outage", s.pay["gin"]("ada", "42"), http.StatusCreated)

		s.redis.Stop()
		defer s.redis.Restart() // so that Close has nothing left to wait for
		testwait.Until(t, "a payment without Redis", func() bool { return s.pay["gin"]("ada", "41") == http.StatusCreated })
		s.wantExclusion(t)
	})
}
