// Package connectlock provides connect interceptors that lock each call by a key from its request.
// Two calls for order 42 never run at the same time, on any instance of the service. The second is
// rejected, or waits if configured to.
//
//	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
//	if err != nil {
//		log.Fatal(err)
//	}
//	core.SetDefault(locks) // or pass WithLocker(locks) to each interceptor
//
//	order := connectlock.Named("order", connectlock.Field("order.id"))
//	lock := connectlock.NewInterceptor(order, connectlock.WithMethods("/shop.Orders/Pay"))
//	mux.Handle(shopconnect.NewOrdersHandler(orders, connect.WithInterceptors(auth, lock)))
//
// It works with the Connect, gRPC and gRPC-Web protocols, and needs connect v1.16.2 or newer. Keys,
// statuses, stored responses and owner tokens are those of package grpclock, so connect and grpc-go
// servers on one backend exclude each other and replay each other's responses.
//
// Put the interceptor after recovery and authentication. It locks every method unless [WithMethods]
// or [PerMethod] restricts it. Health checks and reflection run without a lock.
//
// Keys are text. If the handler or the database parses the id, use [Int] or [UUID], or 042 and 42
// get different locks.
//
// The lock stops concurrent duplicates only. After a success, [WithReplay] also replays the response
// to a retry, and [WithCooldown] rejects a repetition for a while. With WithReplay, an outer
// interceptor must read the response with Any, and must not write to the CallInfo while the handler
// runs, even after its own timeout.
//
// The handler runs under the lease's context, which ends if the lease is lost. core.FromContext
// returns the lease. It is released when the handler returns or panics, and not when the client
// disconnects. With [WithReplay] or [WithDetached], the client's disconnect or timeout does not end
// the handler's context either.
//
// Every rejection is a *connect.Error with an ErrorInfo detail that has [ErrorDomain] and a reason
// such as [ReasonBusy], and with a RetryInfo detail if a retry can succeed. On the server, errors.Is
// matches a rejection with the errors of package core. A handler that takes a lock itself gets the
// same statuses from [ErrorOf].
//
// # Streams
//
// If the key comes only from [Header], the stream is locked before the handler runs. So is a
// server-streaming call, whose request connect receives first. Any other stream is locked inside the
// handler's first Receive. From then on the handler's context has the lease and ends with it. Work
// before that is not protected.
//
// If the call is rejected, Receive fails and the handler's context ends. The client receives the
// rejection even if the handler ignores the error. Check stream.Err() before you commit anything,
// because Receive also returns false at the normal end of the stream.
//
// A later message may omit the key, but one with another key is rejected. The lock is held until the
// handler returns, even if the client is idle. Set a limit with core.WithMaxHold.
//
// # Calls between services
//
// If a service holds order 42 and calls another that also locks order 42, the call is rejected or
// waits for its own caller. To make the lock reentrant across the call, give the same
// [WithOwnerSecret] to the callee's [NewInterceptor] and to the caller's [NewClientInterceptor].
// Calls made under one lock do not exclude each other, not even a call and its retry.
//
// The caller sends an encrypted owner token for each lock. Anyone who obtains a token and may call
// the same method can run beside the holder until the token expires, so use TLS and authentication.
//
// The [RPC guide] lists the statuses and the rare cases, and has examples of replay, streams and owner
// tokens.
//
// [RPC guide]: https://github.com/latchkit/latchkit/blob/main/docs/rpc.md
package connectlock
