package grpclock_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
)

// payments is an example service.
type payments struct {
	testpb.UnimplementedTestServiceServer
}

func (payments) UnaryCall(ctx context.Context, _ *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	lease, _ := core.FromContext(ctx)
	return &testpb.SimpleResponse{Hostname: "done under " + lease.Key()}, nil
}

func (payments) StreamingOutputCall(_ *testpb.StreamingOutputCallRequest, stream grpc.ServerStreamingServer[testpb.StreamingOutputCallResponse]) error {
	lease, _ := core.FromContext(stream.Context())
	return stream.Send(&testpb.StreamingOutputCallResponse{Payload: &testpb.Payload{Body: []byte("done under " + lease.Key())}})
}

// serveExample serves on a loopback port until close is called.
func serveExample(server *grpc.Server, dial ...grpc.DialOption) (client testpb.TestServiceClient, close func()) {
	testpb.RegisterTestServiceServer(server, payments{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	served := make(chan error)
	go func() { served <- server.Serve(listener) }()
	dial = append(dial, grpc.WithTransportCredentials(insecure.NewCredentials()))
	conn, err := grpc.NewClient(listener.Addr().String(), dial...)
	if err != nil {
		panic(err)
	}
	return testpb.NewTestServiceClient(conn), func() {
		_ = conn.Close()
		server.Stop()
		<-served
	}
}

func Example() {
	ctx := context.Background()
	locks, err := core.New(core.Local(), core.WithPrefix("shop:lock:")) // core.Redis(rdb) for all servers together
	if err != nil {
		panic(err)
	}
	defer locks.Close(ctx)

	key := grpclock.Named("order", grpclock.Field("payload.body"))
	maxHold := grpclock.WithAcquire(core.WithMaxHold(time.Minute)) // limits idle streams
	server := grpc.NewServer(
		grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(key, grpclock.WithLocker(locks))),
		grpc.ChainStreamInterceptor(grpclock.StreamServerInterceptor(key, grpclock.WithLocker(locks), maxHold)),
	)
	client, stop := serveExample(server)
	defer stop()

	order42 := &testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte("42")}}
	holder, err := locks.Acquire(ctx, "order:42") // another request holds order 42
	if err != nil {
		panic(err)
	}

	_, err = client.UnaryCall(ctx, order42)
	for _, detail := range status.Convert(err).Details() {
		if retry, ok := detail.(*errdetails.RetryInfo); ok {
			fmt.Println(status.Code(err), "retry in", retry.RetryDelay.AsDuration())
		}
	}

	holder.Release(ctx)
	reply, err := client.UnaryCall(ctx, order42)
	fmt.Println(reply.GetHostname(), err)
	// Output:
	// Aborted retry in 1s
	// done under order:42 <nil>
}

func ExampleUnaryServerInterceptor() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	key := grpclock.Named("order", grpclock.Field("value"))
	intercept := grpclock.UnaryServerInterceptor(key, grpclock.WithLocker(locks),
		grpclock.WithCooldown(time.Minute), grpclock.WithDetached())

	// gRPC does this for each call.
	info := &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"}
	pay := func(ctx context.Context, _ any) (any, error) {
		lease, _ := core.FromContext(ctx)
		return "paid under " + lease.Key(), nil
	}
	for range 2 {
		fmt.Println(intercept(context.Background(), wrapperspb.String("42"), info, pay))
	}
	fmt.Println(intercept(context.Background(), wrapperspb.String(""), info, pay))
	// Output:
	// paid under order:42 <nil>
	// <nil> rpc error: code = AlreadyExists desc = the request was completed before
	// <nil> rpc error: code = InvalidArgument desc = field "value" is missing or empty
}

func ExampleStreamServerInterceptor() {
	ctx := context.Background()
	locks := newLocks(core.Local())
	defer locks.Close(ctx)

	intercept := grpclock.StreamServerInterceptor(grpclock.Metadata("upload-id"),
		grpclock.WithLocker(locks),
		grpclock.WithMethods(testpb.TestService_StreamingOutputCall_FullMethodName),
		grpclock.WithAcquire(
			core.WithWait(2*time.Second),   // queue instead of returning ABORTED
			core.WithMaxHold(time.Minute)), // limits stalled uploads
		grpclock.WithRetryAfter(5*time.Second))
	client, stop := serveExample(grpc.NewServer(grpc.StreamInterceptor(intercept)))
	defer stop()

	ctx = metadata.AppendToOutgoingContext(ctx, "upload-id", "7")
	stream, err := client.StreamingOutputCall(ctx, &testpb.StreamingOutputCallRequest{})
	if err != nil {
		panic(err)
	}
	reply, err := stream.Recv()
	fmt.Println(string(reply.GetPayload().GetBody()), err)
	// Output: done under upload-id:7 <nil>
}

// printKey is a Locker that prints each key.
var printKey = core.LockerFunc(func(_ context.Context, key string, _ ...core.Option) (*core.Lease, error) {
	fmt.Println("lock", key)
	return nil, nil
})

// callMethod calls a method as gRPC does.
func callMethod(intercept grpc.UnaryServerInterceptor, method string, req any) {
	_, err := intercept(context.Background(), req, &grpc.UnaryServerInfo{FullMethod: method},
		func(context.Context, any) (any, error) { return nil, nil })
	if err != nil {
		fmt.Println(err)
	}
}

type userKey struct{}

// user is a key function for the user that authentication has put into the context. Metadata would
// let a client name any user.
var user = grpclock.Named("user", func(ctx context.Context, _ any) (string, error) {
	id, _ := ctx.Value(userKey{}).(string)
	return id, nil
})

// incomingContext returns the context of a call with an idempotency key, after authentication.
func incomingContext(userID, key string) context.Context {
	ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs("idempotency-key", key))
	return context.WithValue(ctx, userKey{}, userID)
}

// createOrder calls handler through intercept as gRPC does, and prints the result.
func createOrder(ctx context.Context, intercept grpc.UnaryServerInterceptor, handler grpc.UnaryHandler, items string) {
	resp, err := intercept(ctx, wrapperspb.String(items), &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Create"}, handler)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(resp.(*wrapperspb.StringValue).Value)
}

// Clients choose this key, so join it with the user, as in the example of WithReplay.
func ExampleMetadata() {
	ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs("idempotency-key", "a1"))

	fmt.Println(grpclock.Metadata("idempotency-key")(ctx, nil))
	// Output: idempotency-key:a1 <nil>
}

func ExampleNamed() {
	key := grpclock.Named("order", grpclock.Field("value"))

	fmt.Println(key(context.Background(), wrapperspb.Int64(42)))
	// Output: order:42 <nil>
}

func ExampleJoin() {
	key := grpclock.Join(grpclock.Metadata("tenant"), grpclock.Named("order", grpclock.Field("value")))
	ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs("tenant", "acme"))

	fmt.Println(key(ctx, wrapperspb.Int64(42)))
	// Output: tenant\:acme:order\:42 <nil>
}

func ExamplePerMethod() {
	key := grpclock.Named("order", grpclock.PerMethod(map[string]grpclock.KeyFunc{
		"/shop.Orders/Pay":    grpclock.Field("value"),
		"/shop.Orders/Cancel": grpclock.Field("payload.body"),
	}))
	intercept := grpclock.UnaryServerInterceptor(key, grpclock.WithLocker(printKey))

	callMethod(intercept, "/shop.Orders/Pay", wrapperspb.String("42"))
	callMethod(intercept, "/shop.Orders/Cancel", &testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte("42")}})
	callMethod(intercept, "/shop.Orders/List", nil) // not locked
	// Output:
	// lock order:42
	// lock order:42
}

func ExampleWithMethods() {
	intercept := grpclock.UnaryServerInterceptor(grpclock.Field("value"), grpclock.WithLocker(printKey),
		grpclock.WithMethods("/shop.Orders/Pay", "/shop.Orders/Cancel"))

	callMethod(intercept, "/shop.Orders/Pay", wrapperspb.String("42"))
	callMethod(intercept, "/shop.Orders/List", nil) // not locked
	// Output: lock value:42
}

func ExampleWithPerMethod() {
	intercept := grpclock.UnaryServerInterceptor(grpclock.Field("value"), grpclock.WithLocker(printKey),
		grpclock.WithPerMethod())

	callMethod(intercept, "/shop.Orders/Pay", wrapperspb.String("42"))
	callMethod(intercept, "/shop.Orders/Cancel", wrapperspb.String("42"))
	// Output:
	// lock /shop.Orders/Pay value:42
	// lock /shop.Orders/Cancel value:42
}

// The retry of a declined payment gets the decline again, and a new key pays. Use the option with
// WithReplay on a unary method. A cooldown or a stream would report the unpaid order as completed.
func ExampleWithSuccess() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	attempts, hasFunds := 0, false
	buy := func(context.Context, any) (any, error) {
		attempts++
		if !hasFunds {
			return nil, status.Errorf(codes.FailedPrecondition, "attempt %d: declined", attempts)
		}
		return wrapperspb.String(fmt.Sprintf("attempt %d: paid", attempts)), nil
	}

	isFinal := func(_ context.Context, _ any, err error) bool {
		return err == nil || status.Code(err) == codes.FailedPrecondition
	}
	submission := grpclock.Join(user, grpclock.Metadata("idempotency-key"))
	intercept := grpclock.UnaryServerInterceptor(submission, grpclock.WithLocker(locks),
		grpclock.WithMethods("/shop.Orders/Create"),
		grpclock.WithReplay(24*time.Hour), grpclock.WithSuccess(isFinal))

	createOrder(incomingContext("ada", "9b01"), intercept, buy, "2 lamps")
	hasFunds = true
	createOrder(incomingContext("ada", "9b01"), intercept, buy, "2 lamps") // a retry, which does not try the card again
	createOrder(incomingContext("ada", "9b02"), intercept, buy, "2 lamps") // a new submission
	createOrder(incomingContext("ada", "9b02"), intercept, buy, "2 lamps") // its retry
	// Output:
	// rpc error: code = FailedPrecondition desc = attempt 1: declined
	// rpc error: code = FailedPrecondition desc = attempt 1: declined
	// attempt 2: paid
	// attempt 2: paid
}

// newLocks returns locks on a backend. A real service passes core.Redis(rdb).
func newLocks(backend core.Backend) *core.Locks {
	locks, err := core.New(backend, core.WithPrefix("shop:lock:"))
	if err != nil {
		panic(err)
	}
	return locks
}

// Without it, the locker of core.SetDefault is used.
func ExampleWithLocker() {
	intercept := grpclock.UnaryServerInterceptor(grpclock.Field("value"), grpclock.WithLocker(printKey))

	callMethod(intercept, "/shop.Orders/Pay", wrapperspb.String("42"))
	// Output: lock value:42
}

// Calls wait for the lock instead of being rejected.
func ExampleWithAcquire() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	intercept := grpclock.UnaryServerInterceptor(grpclock.Field("value"), grpclock.WithLocker(locks),
		grpclock.WithAcquire(core.WithWait(5*time.Second)))

	holder, err := locks.Acquire(context.Background(), "value:42")
	if err != nil {
		panic(err)
	}
	time.AfterFunc(10*time.Millisecond, func() { holder.Release(context.Background()) })
	callMethod(intercept, "/shop.Orders/Pay", wrapperspb.String("42"))
	fmt.Println("paid")
	// Output: paid
}

// A client gives up after the charge, and its retry is rejected. Without WithDetached the handler
// would be canceled, so no cooldown would start and the retry would charge again.
//
// Call context.WithTimeout in the handler, because a hung one keeps its key and an outer deadline
// may be ignored.
func ExampleWithCooldown() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	key := grpclock.Named("order", grpclock.Field("value"))
	intercept := grpclock.UnaryServerInterceptor(key, grpclock.WithLocker(locks),
		grpclock.WithCooldown(time.Minute), grpclock.WithDetached())

	call, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	pay := func(ctx context.Context, _ any) (any, error) {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()

		lease, _ := core.FromContext(ctx)
		fmt.Println("charged", lease.Key())
		giveUp() // stands for the client's timeout

		if err := ctx.Err(); err != nil { // stands for saving the payment
			return nil, err
		}
		return wrapperspb.String("paid"), nil
	}

	info := &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"}
	_, err := intercept(call, wrapperspb.String("42"), info, pay)
	fmt.Println("handler:", err)
	_, err = intercept(context.Background(), wrapperspb.String("42"), info, pay)
	fmt.Println("retry:", err)
	// Output:
	// charged order:42
	// handler: <nil>
	// retry: rpc error: code = AlreadyExists desc = the request was completed before
}

// The key includes the authenticated user, so that nobody gets another user's response.
func ExampleWithReplay() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	orders := 0
	create := func(context.Context, any) (any, error) {
		orders++
		return wrapperspb.String(fmt.Sprint("order ", orders)), nil
	}
	submission := grpclock.Join(user, grpclock.Metadata("idempotency-key"))
	intercept := grpclock.UnaryServerInterceptor(submission, grpclock.WithLocker(locks),
		grpclock.WithMethods("/shop.Orders/Create"), grpclock.WithReplay(24*time.Hour),
		grpclock.WithAcquire(core.WithWait(5*time.Second))) // a retry waits for the first call

	createOrder(incomingContext("ada", "8e03"), intercept, create, "2 lamps")
	createOrder(incomingContext("ada", "8e03"), intercept, create, "2 lamps") // a retry after a lost response
	createOrder(incomingContext("ada", "8e03"), intercept, create, "3 lamps")
	createOrder(incomingContext("bob", "8e03"), intercept, create, "2 lamps") // another user
	// Output:
	// order 1
	// order 1
	// rpc error: code = InvalidArgument desc = the key belongs to another request
	// order 2
}

func ExampleWithMaxReplay() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	create := func(context.Context, any) (any, error) { return wrapperspb.String("a secret"), nil }
	submission := grpclock.Join(user, grpclock.Metadata("idempotency-key"))
	intercept := grpclock.UnaryServerInterceptor(submission, grpclock.WithLocker(locks),
		grpclock.WithAcquire(core.WithWait(5*time.Second)),
		grpclock.WithReplay(24*time.Hour), grpclock.WithMaxReplay(0)) // no response is stored

	createOrder(incomingContext("ada", "8e03"), intercept, create, "2 lamps")
	createOrder(incomingContext("ada", "8e03"), intercept, create, "2 lamps")
	// Output:
	// a secret
	// rpc error: code = AlreadyExists desc = the request was completed before
}

func ExampleWithRetryAfter() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	intercept := grpclock.UnaryServerInterceptor(grpclock.Field("payload.body"), grpclock.WithLocker(locks),
		grpclock.WithRetryAfter(5*time.Second))
	client, stop := serveExample(grpc.NewServer(grpc.UnaryInterceptor(intercept)))
	defer stop()

	holder, err := locks.Acquire(context.Background(), "payload.body:42") // another request holds it
	if err != nil {
		panic(err)
	}
	defer holder.Release(context.Background())
	var trailer metadata.MD
	_, err = client.UnaryCall(context.Background(), &testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte("42")}},
		grpc.Trailer(&trailer))
	pushback, _ := strconv.Atoi(trailer["grpc-retry-pushback-ms"][0])
	fmt.Println(status.Code(err), pushback >= 5000 && pushback <= 7500)
	// Output: Aborted true
}

// Calls are rejected while a fallback can only lock within this process.
func ExampleWithAllowDegraded() {
	intercept := grpclock.UnaryServerInterceptor(grpclock.Field("value"), grpclock.WithLocker(printKey),
		grpclock.WithAllowDegraded(false))

	callMethod(intercept, "/shop.Orders/Pay", wrapperspb.String("42"))
	// Output: lock value:42
}

// A service that holds order 42 calls another, which locks order 42 as well.
// Use TLS and authentication, and do not let a handler return the callee's rejection unchanged.
func ExampleUnaryClientInterceptor() {
	ctx := context.Background()
	backend := core.Local() // core.Redis(rdb), for services on several machines
	caller, callee := newLocks(backend), newLocks(backend)
	defer caller.Close(ctx)
	defer callee.Close(ctx)

	secret := []byte("at least 16 bytes, the same on both ends")
	key := grpclock.Named("order", grpclock.Field("payload.body"))
	client, stop := serveExample(
		grpc.NewServer(grpc.UnaryInterceptor(
			grpclock.UnaryServerInterceptor(key, grpclock.WithLocker(callee), grpclock.WithOwnerSecret(secret)))),
		grpc.WithUnaryInterceptor(
			grpclock.UnaryClientInterceptor(grpclock.WithOwnerSecret(secret))))
	defer stop()

	order42 := &testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte("42")}}
	err := core.Do(ctx, caller, "order:42", func(ctx context.Context) error {
		reply, err := client.UnaryCall(ctx, order42)
		fmt.Println(reply.GetHostname())

		_, busy := client.UnaryCall(context.Background(), order42) // not under the lock
		fmt.Println(status.Code(busy))
		return err
	})
	fmt.Println(err)
	// Output:
	// done under order:42
	// Aborted
	// <nil>
}

// Use TLS and authentication, and do not let a handler return the callee's rejection unchanged.
func ExampleStreamClientInterceptor() {
	ctx := context.Background()
	backend := core.Local() // core.Redis(rdb), for services on several machines
	caller, callee := newLocks(backend), newLocks(backend)
	defer caller.Close(ctx)
	defer callee.Close(ctx)

	secret := grpclock.WithOwnerSecret([]byte("at least 16 bytes, the same on both ends"))
	maxHold := grpclock.WithAcquire(core.WithMaxHold(time.Minute)) // limits idle streams
	client, stop := serveExample(
		grpc.NewServer(grpc.StreamInterceptor(
			grpclock.StreamServerInterceptor(grpclock.Metadata("upload-id"), grpclock.WithLocker(callee), secret, maxHold))),
		grpc.WithStreamInterceptor(grpclock.StreamClientInterceptor(secret)))
	defer stop()

	err := core.Do(ctx, caller, "upload-id:7", func(ctx context.Context) error {
		ctx = metadata.AppendToOutgoingContext(ctx, "upload-id", "7")
		stream, err := client.StreamingOutputCall(ctx, &testpb.StreamingOutputCallRequest{})
		if err != nil {
			return err
		}
		reply, err := stream.Recv()
		fmt.Println(string(reply.GetPayload().GetBody()))
		return err
	})
	fmt.Println(err)
	// Output:
	// done under upload-id:7
	// <nil>
}

// See also UnaryClientInterceptor: both ends are given the secret.
func ExampleWithOwnerSecret() {
	secret := grpclock.WithOwnerSecret([]byte("at least 16 bytes, the same on both ends"))

	_ = grpc.NewServer(grpc.UnaryInterceptor(grpclock.UnaryServerInterceptor(grpclock.Named("order", grpclock.Field("order.id")), secret)))
	_ = grpc.WithUnaryInterceptor(grpclock.UnaryClientInterceptor(secret))
	// Output:
}

func ExampleInt() {
	key := grpclock.Named("order", grpclock.Int(grpclock.Field("value")))

	fmt.Println(key(context.Background(), wrapperspb.String("042")))
	fmt.Println(key(context.Background(), wrapperspb.String("+42")))
	// Output:
	// order:42 <nil>
	// order:42 <nil>
}

func ExampleUUID() {
	key := grpclock.Named("order", grpclock.UUID(grpclock.Field("value")))

	fmt.Println(key(context.Background(), wrapperspb.String("8E03978E40D543E8BC936894A57F9324")))
	// Output: order:8e03978e-40d5-43e8-bc93-6894a57f9324 <nil>
}

// A payment is finished even if its client disconnects.
func ExampleWithDetached() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	intercept := grpclock.UnaryServerInterceptor(grpclock.Field("value"), grpclock.WithLocker(locks),
		grpclock.WithDetached())

	call, disconnect := context.WithCancel(context.Background())
	defer disconnect()
	fmt.Println(intercept(call, wrapperspb.String("42"), &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"},
		func(ctx context.Context, _ any) (any, error) {
			disconnect()
			return "paid", ctx.Err()
		}))
	// Output: paid <nil>
}

// Retries may differ in any field but the amount, for which response_size stands here.
func ExampleWithFingerprint() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	auth := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		return next(context.WithValue(ctx, userKey{}, "ada"), req) // stands for your authentication
	}
	submission := grpclock.Join(user, grpclock.Field("payload.body"))
	intercept := grpclock.UnaryServerInterceptor(submission, grpclock.WithLocker(locks),
		grpclock.WithAcquire(core.WithWait(5*time.Second)),
		grpclock.WithReplay(24*time.Hour), grpclock.WithFingerprint(grpclock.Field("response_size")))
	client, stop := serveExample(grpc.NewServer(grpc.ChainUnaryInterceptor(auth, intercept)))
	defer stop()

	id := &testpb.Payload{Body: []byte("8e03")}
	for _, req := range []*testpb.SimpleRequest{
		{Payload: id, ResponseSize: 5},
		{Payload: id, ResponseSize: 5, FillUsername: true},
		{Payload: id, ResponseSize: 5000},
	} {
		var header metadata.MD
		_, err := client.UnaryCall(context.Background(), req, grpc.Header(&header))
		fmt.Println(status.Code(err), header["idempotency-replayed"])
	}
	// Output:
	// OK []
	// OK [true]
	// InvalidArgument []
}

// An event that is delivered again is a retry, whatever else has changed in it. Its ID needs no user
// if only its sender may call the method.
func ExampleWithoutFingerprint() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	intercept := grpclock.UnaryServerInterceptor(grpclock.Field("payload.body"), grpclock.WithLocker(locks),
		grpclock.WithAcquire(core.WithWait(5*time.Second)),
		grpclock.WithReplay(24*time.Hour), grpclock.WithoutFingerprint())
	client, stop := serveExample(grpc.NewServer(grpc.UnaryInterceptor(intercept)))
	defer stop()

	for attempt := range int32(2) {
		var header metadata.MD
		event := &testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte("evt_1")}, ResponseSize: attempt}
		_, err := client.UnaryCall(context.Background(), event, grpc.Header(&header))
		fmt.Println(status.Code(err), header["idempotency-replayed"])
	}
	// Output:
	// OK []
	// OK [true]
}

// frameworkHeader stands for the response headers of a framework such as kratos.
type frameworkHeader struct{ http.Header }

func (h frameworkHeader) Keys() []string { return slices.Collect(maps.Keys(h.Header)) }

// A framework's own response headers are replayed too.
func ExampleContextWithReplyHeader() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	submission := grpclock.Join(user, grpclock.Metadata("idempotency-key"))
	intercept := grpclock.UnaryServerInterceptor(submission, grpclock.WithLocker(locks),
		grpclock.WithReplay(24*time.Hour), grpclock.WithAcquire(core.WithWait(time.Second)))

	for range 2 {
		header := frameworkHeader{http.Header{}}
		ctx := grpclock.ContextWithReplyHeader(incomingContext("ada", "8e03"), header)
		_, err := intercept(ctx, wrapperspb.String("42"), &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"},
			func(context.Context, any) (any, error) {
				header.Set("Location", "/payments/7")
				return wrapperspb.String("paid"), nil
			})
		fmt.Println(header.Header, err)
	}
	// Output:
	// map[Location:[/payments/7]] <nil>
	// map[Idempotency-Replayed:[true] Location:[/payments/7]] <nil>
}
