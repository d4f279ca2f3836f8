package rpc

import (
	"context"
	"net/http"
	"testing"

	"connectrpc.com/connect"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/otellock"
)

// The lock's spans and those of the handler are children of the server's span.
func TestConnect_Spans(t *testing.T) {
	t.Parallel()
	recorder := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
	defer provider.Shutdown(context.Background())
	tracer := provider.Tracer("test")

	locks := locktest.New(t, core.WithTracer(otellock.New(otellock.WithTracerProvider(provider))))
	service := newConnectHandler(lockConfig{locker: locks}, func(c call) (string, error) {
		_, span := tracer.Start(c.ctx, "handler")
		span.End()
		return "", nil
	})
	served := make(chan struct{}, 1)
	c := connectClient(t, serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, span := tracer.Start(r.Context(), "server")
		service.ServeHTTP(w, r.WithContext(ctx))
		span.End()
		served <- struct{}{}
	})), connect.ProtocolConnect)

	for kind, call := range map[string]func(context.Context, string) result{"unary": c.unary, "stream": c.stream} {
		recorder.Reset()
		call(t.Context(), "42")
		await(t, served)

		spans := map[string]sdktrace.ReadOnlySpan{}
		for _, span := range recorder.Ended() {
			spans[span.Name()] = span
		}
		for _, name := range []string{"lock.acquire", "handler", "lock.release"} {
			if span := spans[name]; span == nil || !span.Parent().Equal(spans["server"].SpanContext()) {
				t.Errorf("%s: %s is missing or not a child of the server's span", kind, name)
			}
		}
	}
}
