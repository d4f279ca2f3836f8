package reqbody

import (
	"net/http"
	"sync/atomic"

	"github.com/latchkit/latchkit/internal/admit"
)

const (
	// DefaultBudget is how many bytes of request bodies a process buffers for requests that wait
	// for a lock.
	DefaultBudget = 64 << 20

	// smallBody is the size up to which a buffer is not counted. It costs about as much as its
	// connection does, and large uploads must not be able to starve ordinary requests.
	smallBody = 32 << 10
)

// bodyBudget is shared by all middlewares in the process.
var bodyBudget struct {
	limit atomic.Int64 // 0 means DefaultBudget
	used  atomic.Int64
}

// SetBudget sets the budget in bytes. Buffers that exist already are kept.
func SetBudget(n int64) {
	admit.RequireBytes("SetBodyBudget", n, 1)
	bodyBudget.limit.Store(n)
}

func bodyBudgetLimit() int64 {
	if limit := bodyBudget.limit.Load(); limit != 0 {
		return limit
	}
	return DefaultBudget
}

// Reservation is one request's share of the budget. The zero value has none.
type Reservation struct{ size int64 }

// Count reserves room for the body of r if this package has buffered it, and reports whether the
// request may wait.
func (res *Reservation) Count(r *http.Request) bool {
	body := given(r)
	if body == nil || !body.isCounted {
		return true
	}
	return res.reserve(int64(len(body.data)), bodyBudgetLimit())
}

// reserve takes size bytes of the budget if less than limit is in use, and reports whether it did.
// Any room is enough, so that a body larger than the whole budget can still wait. The limit is
// therefore exceeded by one body at most. It is called at most once.
func (res *Reservation) reserve(size, limit int64) bool {
	if size <= smallBody {
		return true
	}

	for {
		used := bodyBudget.used.Load()
		if used >= limit {
			return false
		}
		if bodyBudget.used.CompareAndSwap(used, used+size) {
			res.size = size
			return true
		}
	}
}

// Release returns the reservation to the budget. It may be called more than once.
func (res *Reservation) Release() {
	if res.size > 0 {
		bodyBudget.used.Add(-res.size)
		res.size = 0
	}
}
