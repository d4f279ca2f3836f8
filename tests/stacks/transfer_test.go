package stacks_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	shop "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// A transferSetup describes the middlewares in front of a handler that transfers its lock.
type transferSetup struct {
	cooldown, perRoute, replay bool // options of the order's lock
	outerReplay                bool // a separate middleware replays by idempotency key
}

// transferHandler transfers the innermost lease, and queues the result.
type transferHandler struct {
	shop.UnimplementedTestServiceServer
	results chan transferResult
}

type transferResult struct {
	token string
	err   error
}

func (h transferHandler) transfer(ctx context.Context) error {
	lease, _ := core.FromContext(ctx)
	token, err := lease.Transfer(ctx, time.Minute)
	h.results <- transferResult{token, errors.Join(err, ctx.Err())}
	return err
}

func (h transferHandler) EmptyCall(ctx context.Context, _ *shop.Empty) (*shop.Empty, error) {
	return &shop.Empty{}, h.transfer(ctx)
}

// A transferClient sends a request for order 42 and returns "accepted", "refused" or another result.
type transferClient func(idempotencyKey string) string

func serveTransferInGin(t *testing.T, locks *core.Locks, s transferSetup, h transferHandler) transferClient {
	router := gin.New()
	locker := ginlock.WithLocker(locks)
	if s.outerReplay {
		router.Use(ginlock.By(ginlock.Header("Idempotency-Key"), locker, ginlock.WithReplay(time.Hour)))
	}
	opts := []ginlock.Option{locker}
	if s.cooldown {
		opts = append(opts, ginlock.WithCooldown(time.Hour))
	}
	if s.perRoute {
		opts = append(opts, ginlock.WithPerRoute())
	}
	if s.replay {
		opts = append(opts, ginlock.WithReplay(time.Hour))
	}
	router.POST("/orders/:order", ginlock.By(ginlock.Param("order"), opts...), func(c *gin.Context) {
		if h.transfer(c.Request.Context()) != nil {
			c.String(http.StatusInternalServerError, "failed")
			return
		}
		c.String(http.StatusAccepted, "accepted")
	})

	return func(idempotencyKey string) string {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders/42", nil)
		r.Header.Set("Idempotency-Key", idempotencyKey)
		router.ServeHTTP(w, r)
		if w.Code == http.StatusConflict {
			return "refused"
		}
		return w.Body.String()
	}
}

func serveTransferInGRPC(t *testing.T, locks *core.Locks, s transferSetup, h transferHandler) transferClient {
	var chain []grpc.UnaryServerInterceptor
	locker := grpclock.WithLocker(locks)
	if s.outerReplay {
		chain = append(chain, grpclock.UnaryServerInterceptor(grpclock.Metadata("idempotency-key"), locker, grpclock.WithReplay(time.Hour)))
	}
	opts := []grpclock.Option{locker}
	if s.cooldown {
		opts = append(opts, grpclock.WithCooldown(time.Hour))
	}
	if s.perRoute {
		opts = append(opts, grpclock.WithPerMethod())
	}
	if s.replay {
		opts = append(opts, grpclock.WithReplay(time.Hour))
	}
	key := func(context.Context, any) (string, error) { return "order:42", nil }
	client := serveService(t, h, grpc.ChainUnaryInterceptor(append(chain, grpclock.UnaryServerInterceptor(key, opts...))...))

	return func(idempotencyKey string) string {
		_, err := client.EmptyCall(metadata.AppendToOutgoingContext(t.Context(), "idempotency-key", idempotencyKey), &shop.Empty{})
		switch status.Code(err) {
		case codes.OK:
			return "accepted"
		case codes.Aborted, codes.AlreadyExists:
			return "refused"
		default:
			return err.Error()
		}
	}
}

func TestTransfer_InMiddleware(t *testing.T) {
	rdb := redistest.Start(t).Client()
	frameworks := map[string]func(*testing.T, *core.Locks, transferSetup, transferHandler) transferClient{
		"gin": serveTransferInGin, "grpc": serveTransferInGRPC,
	}
	cases := map[string]struct {
		transferSetup
		retry, afterJob string // the results of the same request during the job, and of a new one after it
	}{
		"plain":        {transferSetup{}, "refused", "accepted"},
		"cooldown":     {transferSetup{cooldown: true}, "refused", "refused"},
		"outer replay": {transferSetup{outerReplay: true}, "accepted", "accepted"},

		// These keys must store a result, so Transfer fails.
		"replay":             {transferSetup: transferSetup{replay: true}},
		"cooldown per route": {transferSetup: transferSetup{cooldown: true, perRoute: true}},
	}

	for framework, start := range frameworks {
		for name, c := range cases {
			t.Run(framework+"/"+name, func(t *testing.T) {
				newLocks := func() *core.Locks {
					locks, err := core.New(core.Redis(rdb), core.WithPrefix(t.Name()+":"))
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = locks.Close(context.Background()) })
					return locks
				}
				handler := transferHandler{results: make(chan transferResult, 10)}
				send := start(t, newLocks(), c.transferSetup, handler)
				want := func(idempotencyKey, result string) {
					t.Helper()
					if got := send(idempotencyKey); got != result {
						t.Fatalf("request %s: got %q, want %q", idempotencyKey, got, result)
					}
				}

				response := send("a")
				first := <-handler.results
				if c.retry == "" {
					if !errors.Is(first.err, core.ErrInvalidOption) {
						t.Fatalf("Transfer returned %v", first.err)
					}
					return
				}
				if response != "accepted" || first.err != nil {
					t.Fatalf("got %q; Transfer returned %v", response, first.err)
				}

				want("a", c.retry)
				want("b", "refused")
				if len(handler.results) > 0 {
					t.Error("the handler ran again during the job")
				}

				lease, err := newLocks().Resume(t.Context(), first.token)
				if err != nil || lease.Key() != "order:42" {
					t.Fatalf("resumed %q: %v", lease.Key(), err)
				}
				want("c", "refused")
				if err := lease.Release(t.Context()); err != nil {
					t.Fatal(err)
				}
				want("d", c.afterJob)
			})
		}
	}
}
