// Package admit is the protocol-independent part of every adapter. It turns a key into a lease or
// a [Rejection], and a handler's success into a stored response or a cooldown. An adapter reads the
// key from its request and turns the rejection into a response:
//
//	admission, rejection := guard.Enter(ctx, admit.Request{Key: key, Operation: operation})
//	if rejection != nil {
//		return respond(rejection) // or replay rejection.Stored
//	}
//	defer admission.Release() // frees the key if the handler panics
//
//	err := handle(admission.Context())
//	if rejection := admission.Conclude(admit.Report{Err: err, …}); rejection != nil {
//		return respond(rejection)
//	}
//
// Package web does this once for all HTTP frameworks; see web.Exchange.
package admit
