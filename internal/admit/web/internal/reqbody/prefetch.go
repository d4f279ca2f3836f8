package reqbody

import (
	"errors"
	"net/http"

	"github.com/latchkit/latchkit/internal/admit"
)

// Prefetch buffers a body that the key does not need, before the lock is requested. An HTTP/1
// server notices that a client has left only after it has read the whole body, so such a request
// would otherwise keep its place in the queue. Over HTTP/2, unread bodies use up the flow control
// window that all requests of the connection share. Also, no lock is held while a slow client sends.
//
// It returns an error only if the body timed out. After any other problem, such as a full budget,
// the handler reads the body, or gets the read error, as it would without the lock.
func Prefetch(connection http.ResponseWriter, r *http.Request, limit int64, res *Reservation) error {
	if r.Body == nil || given(r) != nil { // before EnterScope, which allocates
		return nil
	}

	EnterScope(connection, r, limit)
	defer LeaveScope(r)
	scope := scopeOf(r)

	// A body of unknown length may be a stream that lasts as long as the handler. With
	// "Expect: 100-continue" the client wants to send the body only if it will be used. A request
	// without a protocol version is fiber's, whose server has done the prefetching.
	isOnItsWay := r.ProtoMajor > 0 && r.ContentLength > 0 && r.Header.Get("Expect") == ""
	if !isOnItsWay || r.ContentLength > scope.limit {
		return nil
	}

	// The second half of the budget is left to requests that cannot wait without a buffer.
	if !res.reserve(r.ContentLength, (bodyBudgetLimit()+1)/2) {
		return nil
	}

	// A middleware may decompress the body to more than was reserved. The rest then stays unread.
	scope.limit = min(scope.limit, max(r.ContentLength, smallBody))

	var keyErr *admit.KeyError
	if err := scope.buffer(r); errors.As(err, &keyErr) && keyErr.Reason == admit.BodyTimeout {
		return err
	}
	return nil
}
