// Package admit is what all adapters share: a key becomes a lease, or a rejection; a success becomes a kept answer, or a
// cooldown. It knows no protocol. An adapter turns its request into a key and a rejection into a reply:
//
//	admission, rejection := guard.Enter(ctx, admit.Request{Key: key, Operation: operation})
//	if rejection != nil {
//		return reply(rejection) // or rejection.Stored, the first answer
//	}
//	success := false // a panic leaves it so
//	defer func() { admission.Leave(success, answer) }()
//	err := handle(admission.Context())
//	if rejection := admission.Lost(err); rejection != nil {
//		return reply(rejection)
//	}
//	success = err == nil
//
// For HTTP the package web does so, once for all frameworks: see web.Exchange.
package admit
