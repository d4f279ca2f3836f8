//go:build unix

package pglock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/sqllock"
)

func init() { gin.SetMode(gin.ReleaseMode) }

// newShop returns one instance of a service with replay and a lock on the order.
func newShop(locks *core.Locks, pay gin.HandlerFunc, opts ...ginlock.Option) http.Handler {
	opts = append(opts, ginlock.WithLocker(locks))
	r := gin.New()
	r.Use(ginlock.Idempotency(ginlock.Header("X-User"), time.Hour, opts...))
	r.POST("/orders/:order", ginlock.ByParam("order", opts...), pay)
	return r
}

// post sends a request, with an idempotency key unless that is empty.
func post(service http.Handler, path, idempotencyKey, body string) *httptest.ResponseRecorder {
	request := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	request.Header.Set("X-User", "ann")
	if idempotencyKey != "" {
		request.Header.Set("Idempotency-Key", idempotencyKey)
	}
	recorder := httptest.NewRecorder()
	service.ServeHTTP(recorder, request)
	return recorder
}

// retry repeats a request while it gets 409. On a busy machine a response is sent before it is stored.
func retry(t *testing.T, service http.Handler, path, idempotencyKey, body string) (got *httptest.ResponseRecorder) {
	t.Helper()
	testwait.Until(t, "a response other than 409", func() bool {
		got = post(service, path, idempotencyKey, body)
		return got.Code != http.StatusConflict
	})
	return got
}

func created(c *gin.Context) { c.Status(http.StatusCreated) }

func wantResponse(t *testing.T, got *httptest.ResponseRecorder, code int, body string) {
	t.Helper()
	if got.Code != code || !strings.Contains(got.Body.String(), body) {
		t.Errorf("got %d %q, want %d with %q", got.Code, got.Body, code, body)
	}
}

func TestGin_TwoInstances(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		two := newShop(db.engine(), func(c *gin.Context) { c.String(http.StatusCreated, "receipt 2") })
		one := newShop(db.engine(), func(c *gin.Context) {
			wantResponse(t, post(two, "/orders/42", "a", "10 EUR"), http.StatusConflict, "") // a retry
			wantResponse(t, post(two, "/orders/42", "b", "10 EUR"), http.StatusConflict, "") // a second click
			wantResponse(t, post(two, "/orders/43", "c", "10 EUR"), http.StatusCreated, "receipt 2")
			c.String(http.StatusCreated, "receipt 1")
		})

		wantResponse(t, post(one, "/orders/42", "a", "10 EUR"), http.StatusCreated, "receipt 1")
		wantResponse(t, retry(t, two, "/orders/42", "a", "10 EUR"), http.StatusCreated, "receipt 1")
		wantResponse(t, post(two, "/orders/42", "a", "99 EUR"), http.StatusUnprocessableEntity, "")
		wantResponse(t, post(two, "/orders/42", "b", "10 EUR"), http.StatusCreated, "receipt 2")
	})
}

func TestGRPC_TwoInstances(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		// newInstance returns a function that makes a call, and returns the reply or the status code.
		newInstance := func(pay func() string) func(amount string) string {
			replay := grpclock.UnaryServerInterceptor(grpclock.Metadata("idempotency-key"),
				grpclock.WithLocker(db.engine()), grpclock.WithReplay(time.Hour))
			return func(amount string) string {
				ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("idempotency-key", "a"))
				reply, err := replay(ctx, wrapperspb.String(amount), &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"},
					func(context.Context, any) (any, error) { return wrapperspb.String(pay()), nil })
				if err != nil {
					return status.Code(err).String()
				}
				return reply.(*wrapperspb.StringValue).GetValue()
			}
		}
		want := func(got, want string) {
			t.Helper()
			if got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}

		two := newInstance(func() string { return "receipt 2" })
		one := newInstance(func() string {
			want(two("10 EUR"), codes.Aborted.String())
			return "receipt 1"
		})

		want(one("10 EUR"), "receipt 1")
		testwait.Until(t, "the reply is stored", func() bool { return two("10 EUR") != codes.Aborted.String() })
		want(two("10 EUR"), "receipt 1")
		want(two("99 EUR"), codes.InvalidArgument.String())
	})
}

// The stored response is not in the handler's transaction, so only sqllock.Once stops this retry.
func TestSQLLockOnce_AfterAFailureBehindTheCommit(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		db.exec(sqllock.Postgres.Schema())
		db.exec(`CREATE TABLE charges (id serial)`)

		var runs atomic.Int64
		pay := func(c *gin.Context) {
			ctx := c.Request.Context()
			tx, err := db.BeginTx(ctx, nil)
			must(t, err)
			defer tx.Rollback()

			lease, _ := core.FromContext(ctx)
			must(t, sqllock.Fence(ctx, sqllock.Postgres.Tx(tx), lease))
			id, err := sqllock.Once(ctx, sqllock.Postgres.Tx(tx), sqllock.SubmissionOf(ctx), func() (id int, err error) {
				err = tx.QueryRow(`INSERT INTO charges DEFAULT VALUES RETURNING id`).Scan(&id)
				return id, err
			})
			must(t, errors.Join(err, tx.Commit()))

			if runs.Add(1) == 1 {
				c.Status(http.StatusInternalServerError)
				return
			}
			c.String(http.StatusCreated, fmt.Sprint("charge ", id))
		}

		one, two := newShop(db.engine(), pay), newShop(db.engine(), pay)
		wantResponse(t, post(one, "/orders/42", "a", ""), http.StatusInternalServerError, "")
		wantResponse(t, post(two, "/orders/42", "a", ""), http.StatusCreated, "charge 1")
		wantResponse(t, retry(t, one, "/orders/42", "a", ""), http.StatusCreated, "charge 1")
		if charges := db.queryInt(`SELECT count(*) FROM charges`); charges != 1 || runs.Load() != 2 {
			t.Errorf("%d charges in %d runs, want 1 in 2", charges, runs.Load())
		}
	})
}

func TestSQLLockFence_RefusesAStaleHolder(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		db.exec(sqllock.Postgres.Schema())
		write := func(lease *core.Lease) error {
			tx := db.begin(`SELECT 1`)
			defer tx.Commit()
			return sqllock.Fence(t.Context(), sqllock.Postgres.Tx(tx), lease)
		}

		// Another backend's tokens follow the clock too, so those of pglock continue above them.
		must(t, write(acquire(t, newEngine(t, core.Local()), "k")))
		stale, other := acquire(t, db.engine(), "k"), db.engine()
		must(t, write(stale))

		must(t, other.ForceRelease(t.Context(), "k"))
		must(t, write(acquire(t, other, "k")))
		wantError(t, write(stale), core.ErrLost)
	})
}
