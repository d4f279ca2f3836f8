// Package grpclock provides grpc-go interceptors that lock each call by a key from its request. Two
// calls for order 42 never run at the same time, on any instance of the service. The second is
// rejected, or waits if configured to.
//
//	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
//	if err != nil {
//		log.Fatal(err)
//	}
//	core.SetDefault(locks) // or pass WithLocker(locks) to each interceptor
//
//	order := grpclock.Named("order", grpclock.Field("order.id")) // "order:42", as in HTTP routes
//	lock := grpclock.UnaryServerInterceptor(order, grpclock.WithMethods("/shop.Orders/Pay"))
//	server := grpc.NewServer(grpc.ChainUnaryInterceptor(auth, lock))
//
// Put the interceptors after recovery and authentication. They lock every method unless
// [WithMethods], [PerMethod] or a selector restricts them. Health checks, reflection and channelz
// run without a lock. Streams need [StreamServerInterceptor].
//
// Keys are text. If the handler or the database parses the id, use [Int] or [UUID], or 042 and 42
// get different locks.
//
// The lock stops concurrent duplicates only. After a success, [WithReplay] also replays the response
// to a retry, and [WithCooldown] rejects a repetition for a while.
//
// The handler runs under the lease's context, which ends if the lease is lost. core.FromContext
// returns the lease. It is released when the handler returns or panics, and not when the client
// disconnects. With [WithReplay] or [WithDetached], the client's disconnect or timeout does not end
// the handler's context either.
//
// # Statuses
//
// A call for a busy key gets ABORTED, and UNAVAILABLE if the backend is down. The [RPC guide] lists
// all statuses. A handler that takes a lock itself gets them from [ErrorOf].
//
// Every rejection has an ErrorInfo with [ErrorDomain] and a reason. After [ReasonBusy] the handler
// has not run, unless it returned that status itself, from [ErrorOf] or another service. After
// [ReasonLeaseLost] it has run, perhaps in part. The latter replaces the handler's error only if the
// error is a cancellation or reports the loss. No status contains a key or an error of the backend.
// On the server, errors.Is matches a rejection with the errors of package core.
//
// # Streams
//
// If the key comes only from [Metadata], the stream is locked before the handler runs. Otherwise it
// is locked inside the handler's first RecvMsg, which returns the rejection if there is one. The
// client receives that rejection even if the handler ignores it. After the first message the stream's
// context has the lease and ends with it, even if the handler obtained it earlier.
//
// Work before the first RecvMsg is not protected, and a handler that never receives runs without a
// lock. For server-streaming methods, generated code receives the request before it calls the handler.
//
// A stream that ends before its first message is rejected. A later message may omit the key, but one
// with another key is rejected with INVALID_ARGUMENT.
//
// The lock is held until the handler returns, even if the client is idle. Set a limit with
// core.WithMaxHold.
//
// # Calls between services
//
// If a service holds order 42 and calls another that also locks order 42, the call is rejected or
// waits for its own caller. To make the lock reentrant across the call, give the same
// [WithOwnerSecret] to the callee's interceptors and to the caller's [UnaryClientInterceptor] and
// [StreamClientInterceptor]. The callee then runs at once with the same fencing token, and the key
// is freed when both have finished. Calls made under one lock do not exclude each other, not even a
// call and its retry.
//
// The caller sends an encrypted owner token for each lock. Anyone who obtains a token and may call
// the same method can run beside the holder until the token expires, so use TLS and authentication.
//
// The [RPC guide] has examples of replay, streams and owner tokens, and lists the rare cases.
//
// [RPC guide]: https://github.com/latchkit/latchkit/blob/main/docs/rpc.md
package grpclock
