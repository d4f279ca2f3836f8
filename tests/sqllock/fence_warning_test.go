//go:build unix

package sqllock_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/sqllock"
)

// fenceInnermost commits a transaction that is fenced as in the documented handler.
func fenceInnermost(ctx context.Context, db *database) {
	lease, _ := core.FromContext(ctx)
	tx := db.begin()
	must(db.t, sqllock.Fence(ctx, tx.in, lease))
	must(db.t, tx.commit())
}

func wantFenceWarnings(t *testing.T, logged *logtest.Buffer, want int) {
	t.Helper()
	log := logged.String()
	if strings.Count(log, "sqllock.Fence protects nothing") != want || strings.Count(log, "ByParam") != want {
		t.Errorf("got the log %q, want %d warnings that say what to add", log, want)
	}
}

func TestFence_WarnsOfAnIdempotencyKey(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	up, down := ginlock.WithLocker(newLocks(t)), ginlock.WithLocker(adaptertest.RefusingLocker(core.ErrUnavailable))

	user := func(*gin.Context) (string, error) { return "ada", nil }
	idempotency := func(locker ginlock.Option) gin.HandlerFunc {
		return ginlock.Idempotency(user, replayKeep, locker, ginlock.WithFailOpen())
	}
	order := func(locker ginlock.Option) gin.HandlerFunc {
		return ginlock.ByParam("order", locker, ginlock.WithFailOpen())
	}
	replay := ginlock.By(ginlock.Header("Idempotency-Key"), up, ginlock.WithReplay(replayKeep))
	absentOrder := ginlock.By(ginlock.Optional(ginlock.Query("order")), up)

	for name, test := range map[string]struct {
		middlewares gin.HandlersChain
		isKeyless   bool
		want        int
	}{
		"Idempotency alone":                {middlewares: gin.HandlersChain{idempotency(up)}, want: 1},
		"Idempotency alone, without a key": {middlewares: gin.HandlersChain{idempotency(up)}, isKeyless: true, want: 1},
		"Idempotency alone, failed open":   {middlewares: gin.HandlersChain{idempotency(down)}, want: 1},
		"WithReplay alone":                 {middlewares: gin.HandlersChain{replay}, want: 1},
		"swapped":                          {middlewares: gin.HandlersChain{order(up), idempotency(up)}, want: 1},

		"the order's lock alone":       {middlewares: gin.HandlersChain{order(up)}},
		"both":                         {middlewares: gin.HandlersChain{idempotency(up), order(up)}},
		"both, without a key":          {middlewares: gin.HandlersChain{idempotency(up), order(up)}, isKeyless: true},
		"the order's lock failed open": {middlewares: gin.HandlersChain{idempotency(up), order(down)}},
		"an absent optional order":     {middlewares: gin.HandlersChain{idempotency(up), absentOrder}},
	} {
		t.Run(name, func(t *testing.T) {
			logged, db := logtest.Capture(t), newDatabase(t, "sqlite").withTables()
			router := gin.New()
			router.Use(test.middlewares...)
			router.POST("/orders/:order", func(c *gin.Context) {
				fenceInnermost(c.Request.Context(), db)
				c.Status(http.StatusCreated)
			})

			for _, click := range []string{"first", "second"} {
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/orders/42", nil)
				if !test.isKeyless {
					r.Header.Set("Idempotency-Key", strings.ReplaceAll(name, " ", "-")+click)
				}
				if router.ServeHTTP(w, r); w.Code != http.StatusCreated {
					t.Errorf("the %s click got %d %s, want 201", click, w.Code, w.Body)
				}
			}
			wantFenceWarnings(t, logged, test.want)
		})
	}
}

func TestFence_WarnsOfAnIdempotencyKeyInRPC(t *testing.T) {
	for name, test := range map[string]struct {
		locksOrder bool // the handler takes the lock itself
		want       int
	}{"replay alone": {false, 1}, "a lock in the handler": {true, 0}} {
		t.Run(name, func(t *testing.T) {
			logged, db, locks := logtest.Capture(t), newDatabase(t, "sqlite").withTables(), newLocks(t)
			replay := grpclock.UnaryServerInterceptor(grpclock.Metadata("idempotency-key"), grpclock.WithLocker(locks), grpclock.WithReplay(replayKeep))
			pay := func(ctx context.Context, _ any) (any, error) {
				if test.locksOrder {
					lease, err := locks.Acquire(ctx, "order:42")
					must(t, err)
					defer lease.Release(ctx)
					ctx = lease.Context()
				}
				fenceInnermost(ctx, db)
				return wrapperspb.String("paid"), nil
			}

			for _, click := range []string{"first", "second"} {
				ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("idempotency-key", click))
				_, err := replay(ctx, wrapperspb.String("42"), &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"}, pay)
				must(t, err)
			}
			wantFenceWarnings(t, logged, test.want)
		})
	}
}
