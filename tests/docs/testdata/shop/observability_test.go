package shop

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/examples/tracing/otlptest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

//docs:part docs/production.md func startTelemetry(

// runTraced is the main function of a service that follows the guide. Its spans have been sent when it
// returns. What serve sets up keeps this service's provider, so a second service may run inside it.
func runTraced(ctx context.Context, rdb *redis.Client, serve func(*core.Locks)) error {
	defer otel.SetTracerProvider(noop.NewTracerProvider())
	defer otel.SetMeterProvider(metricnoop.NewMeterProvider())
	defer otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator())
	registry := prometheus.NewRegistry() // as in a new process
	prometheus.DefaultRegisterer, prometheus.DefaultGatherer = registry, registry

	//docs:part docs/production.md provider, err := startTelemetry(
	defer provider.Shutdown(ctx)

	backend := core.Redis(rdb)
	//docs:part docs/production.md locks, err := core.New(backend
	serve(locks)
	return locks.Close(ctx)
}

func startCollector(t *testing.T) *otlptest.Receiver {
	receiver := otlptest.Start(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+receiver.Addr)
	return receiver
}

// A tracedShop is one of the guide's HTTP services, which calls pay under Idempotency. With hideKeys it
// has the block that keeps keys out of traces, and otherwise the single line.
type tracedShop func(locks *core.Locks, hideKeys bool, pay func(ctx context.Context, order string) int) http.Handler

var tracedShops = map[string]tracedShop{
	"gin": func(locks *core.Locks, hideKeys bool, pay func(context.Context, string) int) http.Handler {
		r := gin.New()
		if hideKeys {
			//docs:block docs/observability/README.md r.Use(restoreErrors
		} else {
			//docs:block docs/observability/README.md r.Use(otelgin.
		}
		r.Use(ginlock.Idempotency(userHeader, time.Hour, ginlock.WithLocker(locks)))
		r.POST("/orders/:order/pay", func(c *gin.Context) { c.String(pay(c.Request.Context(), c.Param("order")), "done") })
		return r
	},
	"echo": func(locks *core.Locks, hideKeys bool, pay func(context.Context, string) int) http.Handler {
		e := echo.New()
		if hideKeys {
			//docs:block docs/observability/README.md traced := otelecho.
		} else {
			//docs:block docs/observability/README.md e.Use(otelecho.
		}
		e.Use(echolock.Idempotency(echolock.Header("User"), time.Hour, echolock.WithLocker(locks)))
		e.POST("/orders/:order/pay", func(c echo.Context) error { return c.String(pay(c.Request().Context(), c.Param("order")), "done") })
		return e
	},
	"echo5": newTracedEcho5Shop,
	"net-http": func(locks *core.Locks, _ bool, pay func(context.Context, string) int) http.Handler {
		mux, server := http.NewServeMux(), new(http.Server)
		//docs:block docs/observability/README.md otelhttp.NewHandler(
		idempotency := httplock.Idempotency(httplock.Header("User"), time.Hour, httplock.WithLocker(locks))
		mux.Handle("POST /orders/{order}/pay", idempotency(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(pay(r.Context(), r.PathValue("order")))
		})))
		return server.Handler
	},
}

// serveTracedOrders starts the guide's gRPC service. stop waits for its calls.
func serveTracedOrders(t *testing.T, locks *core.Locks, hideKeys bool) (address string, stop func()) {
	order, auth := grpclock.Named("order", grpclock.Field("order.id")), grpcAuth
	lock := grpclock.UnaryServerInterceptor(order, grpclock.WithMethods("/shop.Orders/Pay"), grpclock.WithLocker(locks))
	if hideKeys {
		//docs:block docs/observability/README.md (hideErrors, auth, lock)
		return listenGRPC(t, server), server.GracefulStop
	}
	//docs:block docs/observability/README.md (auth, lock)
	return listenGRPC(t, server), server.GracefulStop
}

// dialTracedOrders returns a function that pays through the guide's client, and returns an HTTP status.
func dialTracedOrders(t *testing.T, ordersAddress string) func(context.Context, string) int {
	tls := insecure.NewCredentials()
	//docs:block docs/observability/README.md otelgrpc.NewClientHandler(
	wantError(t, err, nil)
	t.Cleanup(func() { conn.Close() })

	return func(ctx context.Context, order string) int {
		ctx = metadata.AppendToOutgoingContext(ctx, "user", "ada")
		if conn.Invoke(ctx, "/shop.Orders/Pay", orderRequest(order), new(wrapperspb.StringValue)) != nil {
			return http.StatusBadGateway
		}
		return http.StatusOK
	}
}

// One payment is one trace across both services, which says which lock it was and what happened.
func TestTracingSetup_OneTraceAcrossServices(t *testing.T) {
	for framework, newShop := range tracedShops {
		for _, c := range []struct {
			title    string
			hideKeys bool
			prepare  func(t *testing.T, ordersRedis *redistest.Server)
			want     string
		}{
			{"paid", false, func(*testing.T, *redistest.Server) {}, "orders: order acquired"},
			{"paid, with hidden keys", true, func(*testing.T, *redistest.Server) {}, "orders: order acquired"},
			{"refused", true, func(t *testing.T, server *redistest.Server) {
				startPods(t, core.Redis(server.Client()))
				t.Cleanup(hold(t, "order:42"))
			}, "orders: order contended"},
			{"outage", true, func(_ *testing.T, server *redistest.Server) { server.Kill() },
				"orders: order error unavailable latchkit: backend unavailable: connection refused"},
		} {
			t.Run(framework+"/"+c.title, func(t *testing.T) {
				receiver, shopRedis, ordersRedis := startCollector(t), redistest.Start(t), redistest.Start(t)
				ordersClient := ordersRedis.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })
				countWork(0)
				c.prepare(t, ordersRedis)

				t.Setenv("OTEL_SERVICE_NAME", "orders")
				wantError(t, runTraced(t.Context(), ordersClient, func(locks *core.Locks) {
					address, stop := serveTracedOrders(t, locks, c.hideKeys)
					defer stop()

					t.Setenv("OTEL_SERVICE_NAME", "")
					wantError(t, runTraced(t.Context(), shopRedis.Client(), func(locks *core.Locks) {
						send(t.Context(), newShop(locks, c.hideKeys, dialTracedOrders(t, address)), "/orders/42/pay", "", "User", "ada", "Idempotency-Key", "k1")
					}), nil)
				}), nil)

				traces := map[string]bool{}
				for _, span := range receiver.Spans("") {
					traces[hex.EncodeToString(span.TraceId)] = true
				}
				wantEqual(t, "traces", len(traces), 1)
				wantEqual(t, "acquires", describeAcquires(receiver), c.want+"\nshop: idempotency acquired")
			})
		}
	}
}

func TestTracingSetup_NoSpanShowsTheKey(t *testing.T) {
	for framework, newShop := range tracedShops {
		t.Run(framework, func(t *testing.T) {
			if spans := spansWithTheKey(t, newShop, true); len(spans) > 0 {
				t.Errorf("the spans %s show the user or the idempotency key", spans)
			}
		})
	}
}

// The guide says which of its single lines can export a key.
func TestTracingSetup_SingleLineShowsTheKey(t *testing.T) {
	for framework, newShop := range tracedShops {
		t.Run(framework, func(t *testing.T) {
			wantEqual(t, "a span shows the key", len(spansWithTheKey(t, newShop, false)) > 0, framework != "net-http")
		})
	}
}

// spansWithTheKey has a shop reject requests for three reasons, and returns the spans that show their key.
func spansWithTheKey(t *testing.T, newShop tracedShop, hideKeys bool) (spans []string) {
	receiver, server := startCollector(t), redistest.Start(t)
	rdb := server.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })

	wantError(t, runTraced(t.Context(), rdb, func(locks *core.Locks) {
		var shop http.Handler
		pay := func(body string) int {
			return send(t.Context(), shop, "/orders/42/pay", body, "User", "secret-user", "Idempotency-Key", "secret-key").Code
		}
		shop = newShop(locks, hideKeys, func(context.Context, string) int {
			wantEqual(t, "a duplicate", pay("cents=1"), http.StatusConflict)
			wantEqual(t, "another request with the key", pay("cents=2"), http.StatusUnprocessableEntity)
			return http.StatusBadGateway
		})
		wantEqual(t, "the first request", pay("cents=1"), http.StatusBadGateway)

		server.Kill()
		wantEqual(t, "a request in an outage", pay("cents=1"), http.StatusServiceUnavailable)
	}), nil)

	wantEqual(t, "acquire spans", len(receiver.Spans("lock.acquire")), 4)
	for _, span := range receiver.Spans("") {
		if text := span.String(); strings.Contains(text, "secret") {
			spans = append(spans, text)
		}
	}
	return spans
}

// describeAcquires returns a line for each lock.acquire, sorted.
func describeAcquires(receiver *otlptest.Receiver) string {
	var lines []string
	for _, span := range receiver.Spans("lock.acquire") {
		values := map[string]string{}
		for _, a := range span.Attributes {
			values[a.Key] = a.Value.GetStringValue()
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s: %s %s %s %s",
			span.Service, values["latchkit.name"], values["latchkit.outcome"], values["error.type"], span.Status.GetMessage())))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestTracingSetup_KeepsTLS(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	wantError(t, err, nil)
	defer listener.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "https://"+listener.Addr().String())
	t.Setenv("OTEL_BSP_EXPORT_TIMEOUT", "2000") // this collector never replies

	firstByte := make(chan byte, 1)
	go func() {
		defer close(firstByte)
		if conn, err := listener.Accept(); err == nil {
			defer conn.Close()
			var first [1]byte
			io.ReadFull(conn, first[:])
			firstByte <- first[0]
		}
	}()

	countWork(0)
	wantError(t, runTraced(t.Context(), redistest.Start(t).Client(), func(locks *core.Locks) {
		wantError(t, core.Do(t.Context(), locks, "order:42", work), nil)
	}), nil)
	listener.Close()

	const tlsHandshake = 0x16
	wantEqual(t, "the first byte sent to the collector", <-firstByte, tlsHandshake)
}

func TestTracingSetup_FilterDropsTheSpanOfAStandby(t *testing.T) {
	receiver, rdb := startCollector(t), redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))
	release := hold(t, "jobs")
	countWork(0)

	wantError(t, runTraced(t.Context(), rdb, func(*core.Locks) {
		//docs:block docs/observability/README.md otellock.WithFilter(
		standby, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"), core.WithTracer(tracer))
		wantError(t, err, nil)
		defer standby.Close(t.Context())

		led := make(chan error, 1)
		go func() { led <- core.Lead(t.Context(), standby, "jobs", work, core.WithName("jobs")) }()
		testwait.Until(t, "the standby to wait", func() bool {
			info, err := standby.Inspect(t.Context(), "jobs")
			return err == nil && info.Waiters > 0
		})
		release()
		wantError(t, <-led, nil)
	}), nil)

	// Lead's first attempt does not wait.
	wantEqual(t, "acquires", describeAcquires(receiver), "shop: jobs contended")
}

func TestTracingSetup_AlertFilterExcludesJobs(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/observability/README.md")
	wantError(t, err, nil)
	filter := regexp.MustCompile(`latchkit_name!~"(.+?)"`).FindSubmatch(page)
	if filter == nil {
		t.Fatal("the guide has no filter")
	}
	excluded := regexp.MustCompile("^(?:" + string(filter[1]) + ")$") // as Prometheus anchors it

	startCollector(t)
	ctx := t.Context()
	countWork(0)
	wantError(t, runTraced(ctx, redistest.Start(t).Client(), func(locks *core.Locks) {
		//docs:block docs/observability/README.md core.WithName("report")
		wantError(t, err, nil)
		shop := tracedShops["gin"](locks, false, func(context.Context, string) int { return http.StatusOK })
		send(ctx, shop, "/orders/42/pay", "", "User", "ada", "Idempotency-Key", "k1")
	}), nil)

	families, err := prometheus.DefaultGatherer.Gather()
	wantError(t, err, nil)
	isExcluded := map[string]bool{}
	for _, family := range families {
		if name := family.GetName(); name != "latchkit_acquire_duration_seconds" && name != "latchkit_hold_ttl_ratio" {
			continue
		}
		for _, series := range family.GetMetric() {
			for _, label := range series.GetLabel() {
				if label.GetName() == "latchkit_name" {
					isExcluded[label.GetValue()] = excluded.MatchString(label.GetValue())
				}
			}
		}
	}
	if want := map[string]bool{"report": true, "idempotency": false}; !maps.Equal(isExcluded, want) {
		t.Errorf("the filter excludes %v, want %v", isExcluded, want)
	}
}
