package shop

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/sqllock"
)

func TestGRPC_LocksTheOrder(t *testing.T) {
	auth := grpcAuth
	for name, newServer := range map[string]func(t *testing.T) *grpc.Server{
		"guide": func(t *testing.T) *grpc.Server {
			startPodsOnRedis(t)
			//docs:block docs/rpc.md lock := grpclock.
			return server
		},
		"package comment": func(t *testing.T) *grpc.Server {
			rdb := redisForOwnEngine(t)
			//docs:block grpclock/doc.go grpclock.UnaryServerInterceptor(
			return server
		},
	} {
		t.Run(name, func(t *testing.T) {
			client := serveGRPC(t, newServer(t))
			second := duringWork(t, func() codes.Code {
				wantEqual(t, "another order", client.pay("43"), codes.OK)
				wantEqual(t, "a method without an order", client.list(), codes.OK)
				wantEqual(t, "an anonymous call", client.pay("42", "user", ""), codes.Unauthenticated)
				return client.pay("42")
			})
			wantEqual(t, "a payment", client.pay("42"), codes.OK)
			wantEqual(t, "a concurrent payment", second(), codes.Aborted)
			wantEqual(t, "a later payment", client.pay("42"), codes.OK)
		})
	}
}

func TestConnect_LocksTheOrder(t *testing.T) {
	auth, orders, shopconnect := connectAuth, struct{}{}, connectPackage{}
	for name, route := range map[string]func(t *testing.T, mux *http.ServeMux){
		"guide": func(t *testing.T, mux *http.ServeMux) {
			startPodsOnRedis(t)
			//docs:block docs/rpc.md connectlock.NewInterceptor(
			mux.Handle(shopconnect.NewOrdersHandler(orders, interceptors))
		},
		"package comment": func(t *testing.T, mux *http.ServeMux) {
			rdb := redisForOwnEngine(t)
			//docs:block contrib/connectlock/doc.go connectlock.NewInterceptor(
		},
	} {
		t.Run(name, func(t *testing.T) {
			mux := http.NewServeMux()
			route(t, mux)
			client := serveWeb(t, mux)
			call := func(method, body, user string) int {
				return client.do(http.MethodPost, "/shop.Orders/"+method, body, "Content-Type", "application/json", "User", user).status
			}

			const order42 = `{"order":{"id":"42"}}`
			second := duringWork(t, func() int {
				wantEqual(t, "another order", call("Pay", `{"order":{"id":"43"}}`, "ada"), http.StatusOK)
				wantEqual(t, "a method without an order", call("List", "{}", "ada"), http.StatusOK)
				wantEqual(t, "an anonymous call", call("Pay", order42, ""), http.StatusUnauthorized)
				return call("Pay", order42, "ada")
			})
			wantEqual(t, "a payment", call("Pay", order42, "ada"), http.StatusOK)
			wantEqual(t, "a concurrent payment", second(), http.StatusConflict)
		})
	}
}

// The handler is that of a payment with sqllock, which refuses a second click itself.
func TestRPC_Replay(t *testing.T) {
	startPodsOnRedis(t)
	db, _ = startPaymentsDatabase(t)
	auth, userID := grpcAuth, func(ctx context.Context) string { return ctx.Value(grpcUserKey{}).(string) }
	//docs:block docs/rpc.md grpclock.WithReplay(
	client := serveGRPC(t, server)
	var runs atomic.Int32
	work = func(ctx context.Context) error {
		runs.Add(1)
		_, err := payOnce(ctx, "42")
		if errors.Is(err, errAlreadyPaid) {
			return status.Error(codes.FailedPrecondition, err.Error())
		}
		return err
	}

	wantEqual(t, "a payment", client.pay("42", "idempotency-key", "k1"), codes.OK)
	wantEqual(t, "its retry", client.pay("42", "idempotency-key", "k1"), codes.OK)
	wantEqual(t, "an anonymous retry", client.pay("42", "idempotency-key", "k1", "user", ""), codes.Unauthenticated)
	wantEqual(t, "a payment without a key", client.pay("43"), codes.InvalidArgument)
	wantEqual(t, "a method without an order", client.list(), codes.OK)
	wantEqual(t, "runs", runs.Load(), 1)

	// A cooldown on the order would keep this retry from its receipt.
	err := locks[1].ForceRelease(t.Context(), core.JoinKey("user:ada", "idempotency-key:k1"))
	wantError(t, err, nil)
	wantEqual(t, "a retry whose response was not stored", client.pay("42", "idempotency-key", "k1"), codes.OK)
	wantEqual(t, "runs after it", runs.Load(), 2)

	wantEqual(t, "a second click", client.pay("42", "idempotency-key", "k2"), codes.FailedPrecondition)
	wantEqual(t, "another user who names the first", client.pay("42", "idempotency-key", "k1", "user", "bob", "user-id", "ada"), codes.FailedPrecondition)
	wantEqual(t, "payments", queryNumber(t, `SELECT count(*) FROM payments`), 1)
}

func TestRPC_HandlersOwnLock(t *testing.T) {
	startPodsOnRedis(t)
	accounts := []string{"account:7", "account:3"}
	transfer := func(ctx context.Context, _ []*core.Lease) (*wrapperspb.StringValue, error) {
		if len(metadata.ValueFromIncomingContext(ctx, "lose")) > 0 {
			if err := locks[0].ForceRelease(t.Context(), "account:7"); err != nil {
				return nil, err
			}
		}
		return wrapperspb.String("receipt"), ctx.Err()
	}
	handler := func(ctx context.Context) (*wrapperspb.StringValue, error) {
		//docs:block docs/rpc.md grpclock.ErrorOf(
	}
	work = func(ctx context.Context) error {
		_, err := handler(ctx)
		return err
	}
	client := serveGRPC(t, grpc.NewServer(grpc.UnaryInterceptor(grpcAuth)))

	release := hold(t, "account:7")
	wantEqual(t, "a transfer from a busy account", client.pay("42"), codes.Aborted)
	release()
	wantEqual(t, "a later transfer", client.pay("42"), codes.OK)
	wantEqual(t, "a transfer that loses its lease", client.pay("42", "lose", "yes"), codes.Aborted)
	wantEqual(t, "an account is still held", isHeld(t, "account:3") || isHeld(t, "account:7"), false)
}

// Redis loses its data while both accounts have a holder, and a transfer then gets their locks.
func TestRPC_HandlersOwnLockFencesEachKey(t *testing.T) {
	db = openTestDatabase(t)
	rdb := redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))

	accounts := []string{"account:7", "account:3"}
	transfer := func(ctx context.Context, leases []*core.Lease) (*wrapperspb.StringValue, error) {
		return wrapperspb.String("receipt"), commitFences(ctx, leases...)
	}
	handler := func(ctx context.Context) (*wrapperspb.StringValue, error) {
		//docs:block docs/rpc.md grpclock.ErrorOf(
	}

	// With this TTL, no renewal tells the holder that Redis has lost its keys.
	ctx := t.Context()
	stale, err := core.AcquireAll(onPod(ctx, 1), locks, accounts, core.WithTTL(time.Hour))
	wantError(t, err, nil)
	defer stale.Release(ctx)
	wantError(t, rdb.FlushAll(ctx).Err(), nil)
	wantError(t, commitFences(ctx, stale.Leases()...), nil) // only the transfer's tokens can stop this holder

	_, err = handler(ctx)
	wantError(t, err, nil)
	for _, lease := range stale.Leases() {
		if err := commitFences(ctx, lease); !errors.Is(err, core.ErrLost) {
			t.Errorf("after the transfer, the stale holder of %s got %v from Fence, want ErrLost", lease.Key(), err)
		}
	}
}

// commitFences records the fencing tokens of leases in one transaction.
func commitFences(ctx context.Context, leases ...*core.Lease) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	for _, lease := range leases {
		if err := sqllock.Fence(ctx, sqllock.Postgres.Tx(tx), lease); err != nil {
			return err
		}
	}
	return tx.Commit()
}

func TestRPC_Streams(t *testing.T) {
	startPodsOnRedis(t)
	streamAuth := func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		return next(srv, stream)
	}
	//docs:block docs/rpc.md grpclock.StreamServerInterceptor(
	client := serveGRPC(t, server)

	finishFirst := client.addItem("42")
	testwait.Until(t, "the stream to hold its order", func() bool { return isHeld(t, "order:42") })
	wantEqual(t, "a second stream", client.addItem("42")(), codes.Aborted)
	wantEqual(t, "the first stream", finishFirst(), codes.OK)
	wantEqual(t, "a later stream", client.addItem("42")(), codes.OK)
}

func TestRPC_CallsBetweenServices(t *testing.T) {
	startPodsOnRedis(t)
	core.SetDefault(locks[1])

	// The name in the block leads to the test's server.
	names := manual.NewBuilderWithScheme("shoptest")
	resolver.Register(names)
	defer resolver.SetDefaultScheme("dns")
	resolver.SetDefaultScheme(names.Scheme())

	auth, secret, tls := grpcAuth, []byte("0123456789abcdef"), insecure.NewCredentials()
	order, methods := grpclock.Named("order", grpclock.Field("order.id")), grpclock.WithMethods("/shop.Orders/Pay")
	//docs:block docs/rpc.md grpclock.WithOwnerSecret(
	wantError(t, err, nil)
	defer conn.Close()
	names.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: listenGRPC(t, warehouse)}}})

	countWork(0)
	wantError(t, core.Do(t.Context(), locks[0], "order:42", func(ctx context.Context) error {
		wantEqual(t, "a call without the holder's context", ordersClient{t, conn}.pay("42"), codes.Aborted)
		err := conn.Invoke(metadata.AppendToOutgoingContext(ctx, "user", "shop"), "/shop.Orders/Pay", orderRequest("42"), new(wrapperspb.StringValue))
		wantEqual(t, "the holder's call", status.Code(err), codes.OK)
		return nil
	}), nil)
}

// A payment forwards its metadata to a method of the warehouse, which has the same prefix.
func TestRPC_ForwardedIdempotencyKey(t *testing.T) {
	startPodsOnRedis(t)
	auth, userID := grpcAuth, func(ctx context.Context) string { return ctx.Value(grpcUserKey{}).(string) }
	//docs:block docs/rpc.md grpclock.WithReplay(
	shop := serveGRPC(t, server)

	payWith := func(key string, warehouseSubmission grpclock.KeyFunc) codes.Code {
		warehouse := serveGRPC(t, grpc.NewServer(grpc.ChainUnaryInterceptor(auth,
			grpclock.UnaryServerInterceptor(warehouseSubmission, grpclock.WithLocker(locks[1]), grpclock.WithReplay(time.Hour)))))
		work = func(ctx context.Context) error {
			md, _ := metadata.FromIncomingContext(ctx)
			return warehouse.conn.Invoke(metadata.NewOutgoingContext(ctx, md), "/shop.Orders/List", new(emptypb.Empty), new(emptypb.Empty))
		}
		return shop.pay("42", "idempotency-key", key)
	}
	ownSubmission := func() grpclock.KeyFunc {
		//docs:block docs/rpc.md warehouse-key
		return submission
	}

	wantEqual(t, "a payment with one name in both services", payWith("k1", submission), codes.InvalidArgument)
	wantEqual(t, "a payment with a name for each", payWith("k2", ownSubmission()), codes.OK)
}

//docs:block docs/rpc.md runtime.NewServeMux(

func TestRPC_GatewayForwardsTheKey(t *testing.T) {
	req := httptest.NewRequest(http.MethodPost, payPath, nil)
	req.Header.Set("Idempotency-Key", "k1")
	req.Header.Set("Grpc-Metadata-Tenant", "t1")
	ctx, err := runtime.AnnotateContext(t.Context(), NewMux(), req, "/shop.Orders/Pay")
	wantError(t, err, nil)

	md, _ := metadata.FromOutgoingContext(ctx)
	wantEqual(t, "idempotency keys", len(md.Get("idempotency-key")), 1)
	wantEqual(t, "values that the gateway forwards by default", len(md.Get("tenant")), 1)
}
