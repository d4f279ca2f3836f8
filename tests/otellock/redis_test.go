package otellock_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	. "github.com/latchkit/latchkit/otellock"
	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// These tests run two engines on a real Redis, like two processes.

func TestRedis_HolderLink(t *testing.T) {
	server := redistest.Start(t)
	here, there := newFixture(t, WithHolderLink()), newFixture(t, WithHolderLink())
	holder := mustAcquire(t, here.locks(core.Redis(server.Client())), context.Background(), "k")
	by := here.span("lock.acquire").SpanContext()

	if _, err := there.locks(core.Redis(server.Client())).Acquire(context.Background(), "k"); !errors.Is(err, core.ErrNotAcquired) {
		t.Fatal(err)
	}
	wantLink(t, there.span("lock.acquire"), linkHolder, by)
	holder.Release(context.Background())
}

func TestRedis_CommandsAreChildSpans(t *testing.T) {
	server := redistest.Start(t)
	l := newFixture(t)
	rdb := server.NewClient(func(o *redis.Options) { o.ContextTimeoutEnabled, o.MaxRetries = true, -1 })
	seen := new(hook)
	rdb.AddHook(seen)
	lease := mustAcquire(t, l.locks(core.Redis(rdb)), context.Background(), "k")
	lease.Release(context.Background())
	for _, name := range []string{"lock.acquire", "lock.release"} {
		if id := l.span(name).SpanContext().SpanID(); !seen.ranUnder(id) {
			t.Errorf("a hook of the client has seen no command under %s", name)
		}
	}
}

func TestRedis_NoNoteByDefault(t *testing.T) {
	server := redistest.Start(t)
	l := newFixture(t)
	rdb := server.Client()
	lease := mustAcquire(t, l.locks(core.Redis(rdb)), context.Background(), "k")
	id := l.span("lock.acquire").SpanContext().TraceID().String()
	keys := rdb.Keys(context.Background(), "*").Val()
	if len(keys) == 0 {
		t.Fatal("no keys to look into")
	}
	for _, key := range keys {
		if strings.Contains(rdb.Dump(context.Background(), key).Val(), id) {
			t.Errorf("%s has the trace's id in it", key)
		}
	}
	lease.Release(context.Background())
}

func TestRedis_Loss(t *testing.T) {
	server := redistest.Start(t)
	l := newFixture(t)
	rdb := server.Client()
	lease := mustAcquire(t, l.locks(core.Redis(rdb)), context.Background(), "k", core.WithTTL(3*time.Second))
	if err := rdb.FlushAll(context.Background()).Err(); err != nil {
		t.Fatal(err)
	}
	<-lease.Context().Done()
	testwait.Until(t, "the loss", func() bool { n, _ := l.sum("latchkit.lost", attrReason.String("deleted")); return n == 1 })
	testwait.Until(t, "the span of the renewal, which follows the loss", func() bool { return len(l.spansNamed("lock.renew")) > 0 })
	renew := l.span("lock.renew")
	wantAttributes(t, renew, attrErrorType.String("lost"), attrReason.String("deleted"))
	if renew.Status().Code != codes.Error {
		t.Errorf("status %v", renew.Status())
	}
	if n, _ := l.sum("latchkit.lost"); n != 1 {
		t.Errorf("lost %d", n)
	}
	l.wantIdle()
}

func TestRedis_Down(t *testing.T) {
	server := redistest.Start(t)
	l := newFixture(t)
	locks := l.locks(core.Redis(server.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })))
	server.Kill()
	if _, err := locks.Acquire(context.Background(), "k"); !errors.Is(err, core.ErrUnavailable) {
		t.Fatal(err)
	}
	s := l.span("lock.acquire")
	wantAttributes(t, s, attrOutcome.String("error"), attrErrorType.String("unavailable"))
	if got, want := s.Status().Description, "latchkit: backend unavailable: connection refused"; got != want {
		t.Errorf("description %q, want %q", got, want)
	}
	if _, err := locks.Acquire(context.Background(), "k", core.WithWait(200*time.Millisecond)); !errors.Is(err, core.ErrUnavailable) {
		t.Fatal(err)
	}
	wantNoAttributes(t, l.spansNamed("lock.acquire")[1], attrWaitedHolder) // nobody holds the key
	if n, _ := l.sum("latchkit.contentions"); n != 0 {
		t.Errorf("%d contentions", n)
	}
}

func TestRedis_FailOpenShowsTheOutage(t *testing.T) {
	logtest.Capture(t)
	server := redistest.Start(t)
	l := newFixture(t)
	locks := l.locks(core.Redis(server.NewClient(func(o *redis.Options) { o.DialerRetries = 1 })))
	server.Kill()

	user := func(*http.Request) (string, error) { return "ada", nil }
	idempotency := httplock.Idempotency(user, time.Hour, httplock.WithLocker(locks), httplock.WithFailOpen())
	service := idempotency(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) }))

	ctx, request := l.tp.Tracer("test").Start(t.Context(), "POST /orders")
	defer request.End()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders", nil)
	r.Header.Set("Idempotency-Key", "k")
	if service.ServeHTTP(w, r); w.Code != http.StatusCreated {
		t.Errorf("got %d, want the handler's 201", w.Code)
	}

	s := l.span("lock.acquire")
	wantAttributes(t, s, attrOutcome.String("error"), attrErrorType.String("unavailable"))
	if status := s.Status(); status.Code != codes.Error || !strings.Contains(status.Description, "connection refused") {
		t.Errorf("status %v", status)
	}
	if s.Parent().SpanID() != request.SpanContext().SpanID() {
		t.Error("lock.acquire is not a child of the request")
	}
}

// hook records the span of each command, as redisotel does.
type hook struct {
	mu  sync.Mutex
	ids []trace.SpanID
}

func (h *hook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.recordSpan(ctx)
		return next(ctx, cmd)
	}
}

func (*hook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) { return next(ctx, network, addr) }
}

func (h *hook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.recordSpan(ctx)
		return next(ctx, cmds)
	}
}

func (h *hook) recordSpan(ctx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ids = append(h.ids, trace.SpanContextFromContext(ctx).SpanID())
}

func (h *hook) ranUnder(id trace.SpanID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, seen := range h.ids {
		if seen == id {
			return true
		}
	}
	return false
}
