package web

import (
	"sync/atomic"

	"github.com/latchkit/latchkit/internal/admit"
)

const (
	// DefaultBodyBudget is how many bytes of request bodies a process buffers for requests that wait
	// for a lock.
	DefaultBodyBudget = 64 << 20

	// smallBody is the size up to which a buffer is not counted. It costs about as much as its
	// connection does, and large uploads must not be able to starve ordinary requests.
	smallBody = 32 << 10
)

// bodyBudget is shared by all middlewares in the process.
var bodyBudget struct {
	limit atomic.Int64 // 0 means DefaultBodyBudget
	used  atomic.Int64
}

// SetBodyBudget sets the budget in bytes. Buffers that exist already are kept.
func SetBodyBudget(n int64) {
	admit.RequireBytes("SetBodyBudget", n, 1)
	bodyBudget.limit.Store(n)
}

func bodyBudgetLimit() int64 {
	if limit := bodyBudget.limit.Load(); limit != 0 {
		return limit
	}
	return DefaultBodyBudget
}

// reservation is one request's share of the budget.
type reservation struct{ size int64 }

// reserve takes size bytes of the budget if less than limit is in use, and reports whether it did.
// Any room is enough, so that a body larger than the whole budget can still wait. The limit is
// therefore exceeded by one body at most. It is called at most once.
func (res *reservation) reserve(size, limit int64) bool {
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

// release returns the reservation to the budget. It may be called more than once.
func (res *reservation) release() {
	if res.size > 0 {
		bodyBudget.used.Add(-res.size)
		res.size = 0
	}
}
